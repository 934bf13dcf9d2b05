/** Replaces some methods of an object for one of its users. */

export function intercept<Target extends object>(target: Target, methods: Partial<Target>): Target {
  return new Proxy(target, {
    get(_, key) {
      // Methods must run on the target itself, because a proxy has no private fields.
      const value = methods[key] ?? target[key]
      return typeof value === 'function' ? value.bind(target) : value
    },
  })
}
