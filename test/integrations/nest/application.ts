/** Real applications of Nest, with the decorators applied by hand. */

import 'reflect-metadata'
import { Controller, Module } from '@nestjs/common'
import { NestFactory } from '@nestjs/core'
import { ZmqnetServer } from '../../../src/integrations/nest/index.ts'
import { signal } from '../../support/mesh.ts'

/** Each method is a list: its decorators, and then its function. */
export function moduleOf(methods: Record<string, unknown[]>, more = {}) {
  class Methods {}
  for (const [name, list] of Object.entries(methods)) {
    const descriptor = { value: list.at(-1), writable: true, configurable: true }
    Object.defineProperty(Methods.prototype, name, descriptor)
    for (const decorate of list.slice(0, -1)) decorate(Methods.prototype, name, descriptor)
  }
  Controller()(Methods)
  class Root {}
  Module({ controllers: [Methods], ...more })(Root)
  return Root
}

/** A decorator of a method that decorates one of its parameters. */
export function at(index: number, decorate) {
  return (target, name) => decorate(target, name, index)
}

export function gate() {
  const { promise, resolve } = signal()
  return { open: () => resolve(), opened: promise }
}

export async function serve(node, methods: Record<string, unknown[]>, options = {}) {
  const strategy = new ZmqnetServer(node, options)
  const app = await NestFactory.createMicroservice(moduleOf(methods), { strategy, logger: false })
  await app.listen()
  return app
}
