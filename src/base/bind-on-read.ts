/**
 * Binds methods when they are read, so that an instance whose methods nobody reads costs nothing more.
 * Accessors could do that too, but the mocks of node:test and Sinon replace only ordinary methods.
 */

/**
 * Moves the methods behind a proxy at the end of the prototype chain. The class must have no base class.
 * `isInstance` must be false for a proxy of an instance and for an object that inherits from one.
 */
export function bindOnRead<Prototype extends object>(
  prototype: Prototype,
  names: readonly (keyof Prototype)[],
  isInstance: (value: object) => boolean,
): void {
  const methods = {}
  for (const name of names) {
    Object.defineProperty(methods, name, { value: prototype[name], writable: true, configurable: true })
    Reflect.deleteProperty(prototype, name)
  }
  const get = (target: object, name: PropertyKey, receiver: object): unknown => {
    const value = Reflect.get(target, name, receiver)
    // A program that wraps a method, on the prototype or in another object, needs the unbound one.
    if (!Object.hasOwn(target, name) || !isInstance(receiver)) return value
    const bound = value.bind(receiver)
    // Each later read gives the same function.
    Reflect.defineProperty(receiver, name, { value: bound, writable: true, configurable: true })
    return bound
  }
  Object.setPrototypeOf(prototype, new Proxy(methods, { get }))
}
