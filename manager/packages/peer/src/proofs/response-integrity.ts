import { hashStream } from './outgoing-body.ts'

const DIGEST_PATTERN = /(sha(?:256|384|512))-([^\s=?]*)/gi

/**
 * Checks the option `integrity` by the rules of Subresource Integrity: one digest of the strongest named algorithm has
 * to match. `fetch` cannot do it, because it would also check each redirect and each refusal that is repeated.
 *
 * @throws TypeError as `fetch` does.
 */
export async function checkIntegrity(response: Response, integrity: string): Promise<void> {
  const named = [...integrity.matchAll(DIGEST_PATTERN)].map(([, algorithm = '', digest = '']) => ({
    algorithm: algorithm.toLowerCase(),
    digest: digest.replaceAll('+', '-').replaceAll('/', '_'),
  }))
  const strongest = ['sha512', 'sha384', 'sha256'].find((name) => named.some(({ algorithm }) => algorithm === name))
  if (strongest === undefined) return
  const found = await hashStream(strongest, response.clone().body)
  if (named.some(({ algorithm, digest }) => algorithm === strongest && digest === found)) return
  const hint = response.ok ? '' : ` in a response with the status ${response.status}`
  throw new TypeError('fetch failed', { cause: new Error(`integrity mismatch${hint}`) })
}
