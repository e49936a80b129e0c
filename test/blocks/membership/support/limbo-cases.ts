import { readFileSync } from 'node:fs'
import { gunzipSync } from 'node:zlib'
import { systemVerifier } from 'leastwise/identity/node'
import { type AltName, type Certificate, IdentityError, parseCertificate } from 'leastwise/identity/parts'
import { CLIENT_AUTH, SERVER_AUTH } from '../../../../packages/identity/src/certificate/extensions.ts'
import { verifyPathSync } from '../../../../packages/identity/src/verifying/verify-path.ts'

/** One native case of x509-limbo, as the test vectors store it. Certificates are indexes into a shared list. */
export interface LimboCase {
  readonly id: string
  readonly expected: 'success' | 'failure'
  readonly kind: 'server' | 'client'
  readonly features: readonly string[]
  readonly roots: readonly number[]
  readonly intermediates: readonly number[]
  readonly leaf: number
  readonly time: string | null
  readonly purposes: readonly string[]
  readonly keyUsage: readonly string[]
  readonly names: readonly { readonly kind: 'DNS' | 'IP' | 'RFC822'; readonly value: string }[]
  readonly maxDepth: number | null
  readonly crls: number
}

interface Generation {
  readonly certificates: readonly string[]
  readonly cases: readonly LimboCase[]
  readonly generatedAt: string
}

const GENERATION = JSON.parse(
  gunzipSync(readFileSync(new URL('../../../vectors/limbo/limbo.json.gz', import.meta.url))).toString('utf8'),
) as Generation

export const LIMBO: readonly LimboCase[] = GENERATION.cases

const der = (index: number): Uint8Array => Uint8Array.from(Buffer.from(GENERATION.certificates[index] ?? '', 'base64'))

/** An address as bytes, in the forms that the cases use. */
function addressOf(text: string): Uint8Array<ArrayBuffer> {
  if (!text.includes(':')) return Uint8Array.from(text.split('.').map(Number))
  const [head = '', tail] = text.split('::')
  const groups = (part: string): readonly number[] =>
    part === '' ? [] : part.split(':').map((group) => Number.parseInt(group, 16))
  const left = groups(head)
  const right = tail === undefined ? [] : groups(tail)
  const middle = new Array<number>(8 - left.length - right.length).fill(0)
  return Uint8Array.from([...left, ...middle, ...right].flatMap((group) => [group >> 8, group & 0xff]))
}

function nameOf({ kind, value }: LimboCase['names'][number]): AltName {
  if (kind === 'IP') return { kind: 'ip', value: addressOf(value) }
  return { kind: kind === 'DNS' ? 'dns' : 'email', value }
}

/** Options for running a case against the validator. */
export interface Asked {
  readonly keyIdentifiers?: 'required' | 'optional'
  /** Whether the validator checks the expected names of a case, or leaves that to its caller. */
  readonly names?: 'asked' | 'left'
}

// These codes only say that no path to a root was found. Any other code is more informative.
const NOWHERE = ['PEER_UNTRUSTED', 'PEER_CHAIN_INVALID']

/**
 * Returns the validator's verdict: `ok`, or an error code. An error without a code fails the test.
 *
 * A case has a set of intermediates, but a peer presents an ordered chain. So each ordered choice of up to two
 * intermediates is tried. The case is accepted if any choice is, because no order may cause a false accept.
 */
export function judge(limbo: LimboCase, asked: Asked = {}): string {
  // The validator reads no CRLs. A caller that must check a CRL cannot use the validator, and must refuse.
  if (limbo.crls > 0) return 'CRL_NOT_READ'
  const leaf = readOrCode(limbo.leaf)
  if (typeof leaf === 'string') return leaf
  const roots = limbo.roots.map(readOrCode)
  const unreadable = roots.find((root) => typeof root === 'string')
  if (unreadable !== undefined) return unreadable
  const pool = limbo.intermediates.map(readOrCode).filter((found) => typeof found !== 'string')
  const choices = [
    [],
    ...pool.map((low) => [low]),
    ...pool.flatMap((low) => pool.filter((high) => high !== low).map((high) => [low, high])),
  ]
  const codes = new Set<string>()
  for (const choice of choices) {
    const code = verdict([leaf, ...choice], roots as readonly Certificate[], limbo, asked)
    if (code === 'ok') return code
    codes.add(code)
  }
  return [...codes].find((code) => !NOWHERE.includes(code)) ?? 'PEER_UNTRUSTED'
}

const codeOf = (error: unknown): string => {
  if (error instanceof IdentityError) return error.code
  throw error
}

const read = new Map<number, Certificate | string>()

function readOrCode(index: number): Certificate | string {
  const known = read.get(index)
  if (known !== undefined) return known
  const found = readAnew(index)
  read.set(index, found)
  return found
}

function readAnew(index: number): Certificate | string {
  try {
    return parseCertificate(der(index))
  } catch (error) {
    return codeOf(error)
  }
}

function verdict(
  chain: readonly Certificate[],
  roots: readonly Certificate[],
  limbo: LimboCase,
  { keyIdentifiers = 'required', names = 'asked' }: Asked,
): string {
  try {
    verifyPathSync(chain, {
      roots,
      now: Date.parse(limbo.time ?? GENERATION.generatedAt),
      // The purpose follows from the kind of the case. Cases that name a purpose name the same one.
      purposes: [limbo.kind === 'server' ? SERVER_AUTH : CLIENT_AUTH],
      ...(names === 'asked' ? { names: limbo.names.map(nameOf) } : {}),
      keyIdentifiers,
      ...(limbo.maxDepth === null ? {} : { maxIntermediates: limbo.maxDepth }),
      verifier: systemVerifier,
    })
    return 'ok'
  } catch (error) {
    return codeOf(error)
  }
}
