/** Methods that are bound when they are read can still be replaced, mocked and wrapped. */

import test from 'ava'
import { bindOnRead } from '../../src/base/bind-on-read.ts'

function defineCounter() {
  class Counter {
    #count = 0
    add(step) {
      this.#count += step
      return this.#count
    }
    static has = (value) => #count in value
  }
  bindOnRead(Counter.prototype, ['add'], Counter.has)
  return Counter
}

test('a method that is taken out of an instance works on that instance, and is no key of it', (t) => {
  const Counter = defineCounter()
  const [one, other] = [new Counter(), new Counter()]
  const { add } = one
  t.deepEqual([add(2), one.add(2), other.add(1), Object.keys(one)], [2, 4, 1, []])
})

test('a bound method can be replaced or mocked on one instance', (t) => {
  const Counter = defineCounter()
  const [replaced, mocked, other] = [new Counter(), new Counter(), new Counter()]
  replaced.add = () => 'replaced'
  // Mocks look for the descriptor in the prototype chain, and demand a function as its value.
  let owner = mocked
  while (!Object.hasOwn(owner, 'add')) owner = Object.getPrototypeOf(owner)
  const { value } = Object.getOwnPropertyDescriptor(owner, 'add')
  Object.defineProperty(mocked, 'add', { value: (step) => 10 * value.call(mocked, step) })
  t.deepEqual([replaced.add(1), mocked.add(3), other.add(1)], ['replaced', 30, 1])
})

test('a bound method can be wrapped on the prototype', (t) => {
  const Counter = defineCounter()
  const { add } = Counter.prototype
  Counter.prototype.add = function (step) {
    return -add.call(this, step)
  }
  t.is(new Counter().add(2), -2)
})

test('each read of a bound method gives the same function', (t) => {
  const counter = new (defineCounter())()
  t.is(counter.add, counter.add)
})

test('a wrapper of an instance can bind its methods to that instance', (t) => {
  const Counter = defineCounter()
  const [one, other] = [new Counter(), new Counter()]
  const derived = Object.create(one)
  derived.add = derived.add.bind(one)
  const proxy = new Proxy(other, {
    get: (target, name, receiver) => Reflect.get(target, name, receiver).bind(target),
  })
  t.deepEqual([derived.add(2), proxy.add(3)], [2, 3])
})
