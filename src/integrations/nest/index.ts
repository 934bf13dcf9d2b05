/**
 * `zmqnet/nest`: a transport for the microservices of NestJS.
 */

export { ZmqnetClient, type ZmqnetClientOptions } from './client.ts'
export { ZmqnetServer, type ZmqnetServerOptions } from './server.ts'
