// An application may pass Node's standard TLS settings, such as `minVersion`. This file picks those that cannot weaken
// our checks.

import tls, { type ConnectionOptions, type SecureContextOptions } from 'node:tls'

/** The protocol settings of a TLS context. None of them holds a key, a certificate or a root. */
const CONTEXT_SETTINGS = [
  'ciphers',
  'crl',
  'dhparam',
  'ecdhCurve',
  'honorCipherOrder',
  'maxVersion',
  'minVersion',
  'secureOptions',
  'secureProtocol',
  'sessionIdContext',
  'sessionTimeout',
  'sigalgs',
] as const

/** The options of a client's socket that can neither change the client's identity nor skip the check of the server. */
const SOCKET_SETTINGS = [
  'autoSelectFamily',
  'autoSelectFamilyAttemptTimeout',
  'blockList',
  'checkServerIdentity',
  'enableTrace',
  'family',
  'highWaterMark',
  'hints',
  'keepAlive',
  'keepAliveInitialDelay',
  'localAddress',
  'localPort',
  'lookup',
  'minDHSize',
  'noDelay',
  'path',
  'timeout',
] as const

/**
 * The options of `tls.connect` that a caller may set for a connection. They cannot change the identity or disable
 * verification. `checkServerIdentity` runs in addition to this package's own check.
 */
export type DialSettings = Pick<
  ConnectionOptions,
  Extract<(typeof CONTEXT_SETTINGS)[number] | (typeof SOCKET_SETTINGS)[number], keyof ConnectionOptions>
>

/** The names of all {@link DialSettings}. */
export const DIAL_SETTINGS: readonly string[] = [...CONTEXT_SETTINGS, ...SOCKET_SETTINGS]

const pick = (from: object, names: readonly string[]): object =>
  Object.fromEntries(
    names.flatMap((name) => {
      const value: unknown = Reflect.get(from, name)
      return value === undefined || value === null ? [] : [[name, value]]
    }),
  )

/**
 * Extracts the TLS settings, such as `minVersion`, from an options object or from a server of Node. They are needed
 * because `server.setSecureContext` resets each setting that it is not given again.
 */
export const contextSettingsOf = (from: object): SecureContextOptions => pick(from, CONTEXT_SETTINGS)

/** Extracts the {@link DialSettings} from the options of a request or a pool. */
export const dialSettingsOf = (from: object): DialSettings => pick(from, DIAL_SETTINGS)

/**
 * Merges the application's TLS settings into this package's context options. The settings cannot enable TLS below 1.2,
 * session tickets or renegotiation.
 */
export function withSettings(ours: SecureContextOptions, settings: SecureContextOptions): SecureContextOptions {
  // Node refuses `secureProtocol` beside `minVersion`.
  const { secureProtocol = '', minVersion = tls.DEFAULT_MIN_VERSION, secureOptions = 0, ...others } = settings
  return {
    ...ours,
    ...others,
    // An application may only narrow the versions: to TLS 1.3 alone, or to TLS 1.2 alone.
    ...(minVersion === 'TLSv1.3' ? { minVersion } : {}),
    ...(secureProtocol.startsWith('TLSv1_2') ? { maxVersion: 'TLSv1.2' } : {}),
    secureOptions: secureOptions | (ours.secureOptions ?? 0),
  }
}
