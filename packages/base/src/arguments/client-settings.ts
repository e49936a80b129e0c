import { checkAwaited } from './argument-checks.ts'
import { checkArgument } from './read-options.ts'
import { OBJECT } from './rules.ts'

/** The TLS options that define identity and trust. They come from the node's identity, so callers cannot set them. */
const IDENTITY_OPTION_NAMES = [
  'ca',
  'cert',
  'key',
  'pfx',
  'rejectUnauthorized',
  'secureContext',
  'servername',
  'session',
]

/** Throws a `TypeError` unless the settings of a TLS client are an object that leaves identity and trust alone. */
export function checkClientSettings(call: string, name: string, settings: unknown): void {
  checkArgument(call, name, settings, OBJECT)
  checkAwaited(`${call}: ${name}`, settings)
  const taken = IDENTITY_OPTION_NAMES.find((option) => Reflect.get(settings as object, option) !== undefined)
  if (taken !== undefined) throw new TypeError(`${call}: ${taken} comes from the identity of the node; leave it out`)
}
