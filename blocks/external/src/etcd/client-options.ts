// The options of `etcdClient`, and their checks. This file loads no gRPC library.

import { copySettings } from '@leastwise/base'
import { readOptions } from '@leastwise/base/arguments/read-options.ts'
import {
  listOf,
  numberRule,
  OBJECT,
  optional,
  STRING,
  STRING_OR_BYTES,
  textRule,
} from '@leastwise/base/arguments/rules.ts'
import { pemForTls } from '@leastwise/mtls/tls/options/given-identity.ts'

/** The key of the option of `etcdClient` that allows addresses that begin with `http:`. */
export const allowClearText: unique symbol = Symbol.for('leastwise.allowClearText')

/** Options of `etcdClient`. */
export interface EtcdClientOptions {
  /** The addresses of etcd's members, as `https://host:port`. They are tried in this order. */
  readonly endpoints: readonly string[]
  /** The certificates and the key for TLS, as PEM. */
  readonly tls?: {
    /** The certificates of the CAs that verify etcd's members. An intermediate CA needs no root. */
    readonly trustBundle: string
    /** The client's certificate, followed by its intermediate certificates. */
    readonly certificateChain: string
    readonly privateKey: string
    /** The name that the members' certificates must have. The default is the host of each address. */
    readonly serverName?: string
  }
  /** The time limit of one call to one member. The default is 2 seconds. */
  readonly callTimeoutMs?: number
  /**
   * **Warning**: without TLS, an attacker on the network can block your servers' writes, and choose which old state
   * they read.
   */
  readonly [allowClearText]?: true
}

const CERTIFICATE_IN_PEM = /-----BEGIN (?:X509 |TRUSTED )?CERTIFICATE-----/
/** TLS allows no IP address as the name of a server. */
const IP_ADDRESS = /^\d+(?:\.\d+){3}$|:/

const notOneAddress = (): TypeError =>
  new TypeError('etcdClient: each endpoint must be one address, such as https://10.0.0.5:2379')

function originOf(endpoint: string, options: EtcdClientOptions): string {
  const url = URL.parse(endpoint)
  if (url === null || url.host === '') throw notOneAddress()
  if (url.protocol !== 'https:' && !(url.protocol === 'http:' && options[allowClearText] === true))
    throw new TypeError('etcdClient: an endpoint must begin with https')
  // A password, a path or a second address would be dropped in silence.
  if (url.href !== `${url.origin}/`) throw notOneAddress()
  if (url.protocol === 'https:' && options.tls === undefined)
    throw new TypeError('etcdClient: tls must be given, with trustBundle, certificateChain and privateKey')
  return url.origin
}

/**
 * Returns a checked copy of the options, in which each endpoint is an origin.
 *
 * @throws TypeError if an address is invalid, or is not protected.
 */
export function readClientOptions(given: EtcdClientOptions): EtcdClientOptions {
  const options = readOptions('etcdClient', given, {
    endpoints: listOf('a list of addresses, such as https://10.0.0.5:2379', STRING),
    tls: optional(OBJECT),
    callTimeoutMs: optional(numberRule('a number above 0', (ms) => ms > 0)),
  })
  if (options.endpoints.length === 0) throw new TypeError('etcdClient: endpoints must name at least one member of etcd')
  const endpoints = options.endpoints.map((endpoint) => originOf(endpoint, options))
  if (options.tls === undefined) return { ...options, endpoints }
  const tls = readOptions('etcdClient: tls', options.tls, {
    trustBundle: STRING_OR_BYTES,
    certificateChain: STRING_OR_BYTES,
    privateKey: STRING_OR_BYTES,
    serverName: optional(textRule('a host name, and no IP address', (name) => !IP_ADDRESS.test(name))),
  })
  if (!CERTIFICATE_IN_PEM.test(pemForTls(tls.trustBundle)))
    throw new TypeError(
      'etcdClient: tls.trustBundle has no certificate in PEM; give the text of the file, not its path',
    )
  return { ...options, endpoints, tls: copySettings({ ...tls }) }
}
