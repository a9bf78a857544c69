// Node.js 18 has no crypto.hash, and a module's exports cannot be added to. So this file is a hook that gives the
// provider itself in place of node:crypto.
import { createHash } from 'node:crypto'

export * from 'node:crypto'
export { default } from 'node:crypto'
export const hash = (algorithm, data, encoding = 'hex') => createHash(algorithm).update(data).digest(encoding)

export function resolve(name, context, next) {
  const isMeant = name === 'node:crypto' && context.parentURL?.includes('/oidc-provider/')
  return next(isMeant ? import.meta.url : name, context)
}
