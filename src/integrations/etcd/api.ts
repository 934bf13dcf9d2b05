/**
 * The public types of `zmqnet/etcd`. They need no types of the package etcd3.
 */

/** The options of `etcdStore()`. */
export interface EtcdOptions {
  /**
   * The client addresses of the members of one etcd cluster, as a list or separated by commas: "host:port",
   * "http://host:port" or "https://host:port". The port is 2379 unless it is given. Name all members, because
   * no others are used.
   */
  readonly hosts: string | readonly string[]
  /** `true` trusts the authorities that Node.js trusts, as hosts with "https://" do. Default: no TLS. */
  readonly tls?: boolean | EtcdTls | undefined
  /** A user of etcd who may read and write all keys under the prefix. */
  readonly username?: string | undefined
  readonly password?: string | undefined
  /** What all keys of the store begin with in etcd, at most 256 bytes. Default: "zmqnet/NETWORK/". */
  readonly prefix?: string | undefined
}

/** Each is PEM, or the path of a PEM file. The files are read again for each new connection. */
export interface EtcdTls {
  /** The authority of etcd's certificates. Default: those that Node.js trusts. */
  readonly ca?: string | Uint8Array | undefined
  /** The certificate of this client, for an etcd with `--client-cert-auth`. */
  readonly cert?: string | Uint8Array | undefined
  /** The private key of `cert`, without a passphrase. */
  readonly key?: string | Uint8Array | undefined
}
