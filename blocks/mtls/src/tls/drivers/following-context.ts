// Some drivers copy their TLS options once, which turns each getter into a fixed value. The option `secureContext`
// survives that, because it is an object, and Node reads its member `context` for each connection. This file makes one
// that follows the getters.

import tls, { createSecureContext, type SecureContext, type TLSSocket } from 'node:tls'
import { isDeepStrictEqual } from 'node:util'
import { asError } from '@leastwise/base'
import { connectOptionsOf } from '../connections/private-fields.ts'
import { watchNewSockets } from './new-sockets.ts'
import { canEnforceVersion, endBelowVersion } from './require-version.ts'

/** The options that say whom a client trusts, who it is, and how strong the connection must be. */
const GUARDED_SETTINGS = [
  'ca',
  'cert',
  'ciphers',
  'crl',
  'ecdhCurve',
  'maxVersion',
  'minVersion',
  'pfx',
  'secureOptions',
  'secureProtocol',
  'sigalgs',
]

/** The options that a client's context is built from. `key` is left out, because it changes only with `cert`. */
const SETTINGS = [
  ...GUARDED_SETTINGS,
  'allowPartialTrustChain',
  'certificateCompression',
  'passphrase',
  'sessionIdContext',
  'sessionTimeout',
]

/** An application has few servers with different settings. One that is forgotten only gets a new pool in an agent. */
const REMEMBERED_CONTEXTS = 16

type Settings = Readonly<Record<string, unknown>>

/** An application may change a list of roots or CRLs in place, so a later comparison needs a copy of it. */
function readSetting(options: object, name: string): unknown {
  const value: unknown = Reflect.get(options, name)
  return Array.isArray(value) ? [...(value as unknown[])] : value
}

const settingsOf = (options: object): Settings =>
  Object.fromEntries(SETTINGS.map((name) => [name, readSetting(options, name)]))

/** The options that have given out a context. */
interface Origin {
  /** Their values at that time, which a copy has too. */
  readonly settings: Settings
  /** Their fields, with getters as getters. */
  readonly source: Settings
}

/** The key is the prototype of a context, because a clone shares it. */
const origins = new WeakMap<object, Origin>()

const originOf = (secureContext: unknown): Origin | undefined =>
  origins.get(Object.getPrototypeOf(Object(secureContext)) as object)

/** Whether a value is a context of this file, or a clone of one. */
export const isFollowingContext = (value: unknown): boolean => originOf(value) !== undefined

/**
 * Whether a context follows the setting from which a copy has this value. A copy of a getter has its former value. A
 * list must have the present one, because the context may follow an equal list of other options, which has changed since.
 */
function isFollowed(name: string, value: unknown, { settings, source }: Origin): boolean {
  const isGetter = Object.getOwnPropertyDescriptor(source, name)?.get !== undefined
  return (isGetter && isDeepStrictEqual(value, settings[name])) || isDeepStrictEqual(value, source[name])
}

/** Returns the names of the settings that a copy of the options has added or changed. */
function listIgnoredSettings(copy: Settings, origin: Origin): readonly string[] {
  // The runtime adds its defaults to the options of each connection. An empty list of CRLs is no setting either.
  const defaults: Settings = {
    ciphers: tls.DEFAULT_CIPHERS,
    crl: [],
    maxVersion: tls.DEFAULT_MAX_VERSION,
    minVersion: tls.DEFAULT_MIN_VERSION,
  }
  return GUARDED_SETTINGS.filter((name) => {
    const isGiven = Boolean(copy[name]) && !isDeepStrictEqual(copy[name], defaults[name])
    return isGiven && !isFollowed(name, copy[name], origin)
  })
}

const ignoredError = (name: string): TypeError =>
  new TypeError(`identity.tls: ${name} was set on a copy of the options, where TLS ignores it; pass it to tls`)

/** Beside a `secureContext`, Node ignores settings such as `crl` without a word. So such a connection is ended. */
function refuseIgnoredSetting(socket: TLSSocket): void {
  const copy = connectOptionsOf(socket)
  const origin = originOf(copy['secureContext'])
  if (origin === undefined) return
  try {
    for (const name of listIgnoredSettings(copy, origin)) {
      const value = copy[name]
      if (name === 'minVersion' && canEnforceVersion(value)) endBelowVersion(socket, value)
      else throw ignoredError(name)
    }
  } catch (error) {
    // A getter of the application may throw too. This call has a tick of its own, so that would end the process.
    socket.destroy(asError(error))
  }
}

/** The process is watched from its first context on. */
let expectSocket: (() => void) | undefined

function createFollowingContext(options: object): SecureContext {
  // This keeps the getters, but no later assignment to the options reaches a context that others may share.
  const source = Object.create(null, Object.getOwnPropertyDescriptors(options)) as Settings & { readonly key: Buffer }
  let built: { readonly settings: Settings; readonly secureContext: SecureContext } | undefined
  // A library that clones its options keeps an instance of a class, or at least its prototype, but no `#private` field.
  class FollowingContext {
    get context(): unknown {
      expectSocket?.()
      const settings = settingsOf(source)
      if (built === undefined || !isDeepStrictEqual(settings, built.settings))
        built = { settings, secureContext: createSecureContext({ ...settings, key: source.key }) }
      return built.secureContext.context as unknown
    }
  }
  origins.set(FollowingContext.prototype, { settings: settingsOf(options), source })
  expectSocket ??= watchNewSockets(refuseIgnoredSetting)
  return new FollowingContext()
}

/** Two options are alike if they have the same settings now, and the same getters for later. */
function describeOptions(options: object): unknown {
  const sources = [...SETTINGS, 'key'].map((name) => {
    const field: { readonly get?: unknown; readonly value?: unknown } =
      Object.getOwnPropertyDescriptor(options, name) ?? {}
    return field.get ?? field.value
  })
  return [settingsOf(options), sources]
}

/**
 * Returns a function that gives the `secureContext` for TLS options with getters. Options that are alike get the same
 * object, because an agent keeps a pool of connections for each one.
 */
export function createFollowingContexts(): (options: object) => SecureContext {
  let recent: readonly { readonly description: unknown; readonly secureContext: SecureContext }[] = []
  return (options) => {
    const description = describeOptions(options)
    const known = recent.find((entry) => isDeepStrictEqual(entry.description, description))
    const entry = known ?? { description, secureContext: createFollowingContext(options) }
    recent = [entry, ...recent.filter((other) => other !== entry)].slice(0, REMEMBERED_CONTEXTS)
    return entry.secureContext
  }
}
