import { pemInFile } from '@leastwise/identity/certificate/pem-file.ts'
import type { TunnelOptions } from '@leastwise/swarm/node/internal'
import { checkArgument, validateOptions } from './options.ts'

const HEADER_NAME_PATTERN = /^[\w!#$%&'*+.^`|~-]+$/
const HEADER_VALUE_PATTERN = /^[\t -~\u0080-\u00ff]*$/
/** The headers that would break the WebSocket handshake. */
const RESERVED_HEADER_PATTERN = /^(?:connection|upgrade|content-length|transfer-encoding|sec-websocket-.*)$/i

/** Says what is wrong with a header, or returns null. The text never contains the value, which may be a secret. */
export function describeInvalidTunnelHeader(name: string, value: string): string | null {
  if (!HEADER_NAME_PATTERN.test(name)) return 'has a name that HTTP does not allow; use letters, digits and hyphens'
  if (RESERVED_HEADER_PATTERN.test(name)) return `cannot set ${name}, which the WebSocket needs; leave it out`
  if (!HEADER_VALUE_PATTERN.test(value.trim()))
    return `has a character in the value of ${name} that HTTP does not allow`
  return null
}

function parseCaCertificates(call: string, given: string | Uint8Array): string {
  checkArgument(call, 'tunnel.ca', given, 'a string or bytes')
  try {
    return pemInFile('certificate', given)
  } catch (cause) {
    throw new TypeError(`${call}: tunnel.ca holds no certificate; give the content of a PEM file, not its path`, {
      cause,
    })
  }
}

/**
 * Validates the option `tunnel`, and returns a copy with clean PEM and trimmed header values.
 *
 * @throws TypeError
 */
export function parseTunnelOptions(call: string, given: TunnelOptions): TunnelOptions {
  const { ca, headers = {} } = validateOptions(`${call}: tunnel`, given, {
    ca: 'anything?',
    headers: 'strings by names?',
    rejectUnauthorized: 'true or false?',
  })
  const entries = Object.entries(headers).map(([name, value]): [string, string] => {
    const problem = describeInvalidTunnelHeader(name, value)
    if (problem !== null) throw new TypeError(`${call}: tunnel.headers ${problem}`)
    return [name, value.trim()]
  })
  return {
    ...given,
    ...(ca === undefined ? {} : { ca: [ca].flat().map((one) => parseCaCertificates(call, one)) }),
    headers: Object.fromEntries(entries),
  }
}
