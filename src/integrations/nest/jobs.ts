/**
 * Determines whether a job that a Nest controller ran has failed, and with which error. Nest passes an error
 * through its exception filters before the transport sees it, and the filters hide the details. To get the
 * original error, this file patches the Nest method that calls the filters
 * (docs/internals/decisions/032-nest.md).
 */

import { HttpException } from '@nestjs/common'
import { RpcException } from '@nestjs/microservices'
import { RpcExceptionsHandler } from '@nestjs/microservices/exceptions/rpc-exceptions-handler.js'
import { EMPTY, lastValueFrom, type Observable } from 'rxjs'
import type { BodyValue } from '../../node/api/messages.ts'
import { laterMsOf } from '../../node/facades/calls.ts'
import type { ZmqnetContext } from './context.ts'
import { bodyOf, failureOf } from './packets.ts'

/** The exception that each running job has thrown, by context. */
const exceptions = new WeakMap<object, unknown>()
let isObserving = false

/** Resolves with the last value, or rejects with the original, unfiltered error. */
export async function outcomeOf(context: ZmqnetContext, values: Observable<unknown>): Promise<BodyValue> {
  if (!isObserving) observeExceptions()
  exceptions.set(context, undefined)
  const result = await lastValueFrom(values, { defaultValue: undefined }).catch((filtered) => {
    const exception = exceptions.get(context)
    // A filter may mark a failure as not retryable.
    throw exception === undefined || filtered?.data?.retry === false ? filtered : errorOf(exception)
  })
  // An async filter that only logs completes without a value, which Nest would send as an empty reply.
  const swallowed = exceptions.get(context)
  if (result === undefined && swallowed !== undefined) throw errorOf(swallowed)
  try {
    return bodyOf(result)
  } catch {
    // The job has succeeded. The node drops a result that it cannot serialize, with a warning.
    return result
  }
}

function observeExceptions(): void {
  isObserving = true
  const { handle } = RpcExceptionsHandler.prototype
  RpcExceptionsHandler.prototype.handle = function (exception, host, ...others) {
    const context = host.getArgByIndex(1)
    if (exceptions.has(context)) exceptions.set(context, exception)
    // `retryLater` is not a failure, so no filter may log it or respond to it.
    if (exceptions.has(context) && laterMsOf(exception) !== undefined) return EMPTY
    return handle.call(this, exception, host, ...others)
  }
}

/** Unwraps a Nest exception, whose payload has the details, such as the messages of a ValidationPipe. */
function errorOf(exception: unknown): unknown {
  let payload = exception
  if (exception instanceof RpcException) payload = exception.getError()
  if (exception instanceof HttpException) payload = exception.getResponse()
  return payload === exception || typeof payload !== 'object' || Object(payload).message
    ? payload
    : failureOf(payload)
}
