import type { Secret } from 'leastwise/secrets'
import type { LeasingSource, SecretSource } from 'leastwise/sources'
import { describe, expect, it } from 'vitest'

/** The setup of a source under test. */
export interface SourceUnderTest {
  readonly source: SecretSource
  /** The path of a value. */
  readonly path: string
  /** Changes the value at the path; null deletes it. */
  readonly set: (value: string | null) => Promise<void> | void
  /** Makes the source stop answering. */
  readonly fail: () => Promise<void> | void
}

const signal = new AbortController().signal
const isLeasing = (source: SecretSource): source is LeasingSource => 'lease' in source

async function take(source: SecretSource, path: string, options = { signal }): Promise<Secret> {
  return isLeasing(source) ? (await source.lease(path, options)).value : await source.read(path, options)
}

export async function textFrom(source: SecretSource, path: string): Promise<string> {
  using secret = await take(source, path)
  return secret.expose((bytes) => new TextDecoder().decode(bytes))
}

/** The contract of every {@link SecretSource}. */
export function secretSourceContract(name: string, create: () => Promise<SourceUnderTest>): void {
  describe(`${name} keeps the contract of a source`, () => {
    it('returns the current value, as a separate copy for each caller', async () => {
      const { source, path, set } = await create()
      await set('first')
      const wiped = await take(source, path)
      wiped[Symbol.dispose]()
      expect(await textFrom(source, path)).toBe('first')
      await set('второй "ü"\n')
      expect(await textFrom(source, path)).toBe('второй "ü"\n')
    })

    it('reports a missing value, and a path outside of the source, as unknown', async () => {
      const { source, path, set } = await create()
      await set('heron')
      const cut = path.lastIndexOf('#')
      const field = cut < 0 ? '' : path.slice(cut)
      for (const wrong of ['', 'missing', '../heron', '/etc/hostname', 'a//b', '\0', '\ud800', 'x'.repeat(300), '..'])
        await expect(take(source, wrong + field), JSON.stringify(wrong)).rejects.toThrowCode('SECRET_UNKNOWN')
      await set(null)
      await expect(take(source, path)).rejects.toThrowCode('SECRET_UNKNOWN')
    })

    it('reports a failure of the source without quoting the path or the value', async () => {
      const { source, path, set, fail } = await create()
      await set('heron')
      await fail()
      const refused = await take(source, path).catch((error: unknown) => error as Error & { readonly code: string })
      expect(refused).toMatchObject({ code: 'SOURCE_FAILED' })
      expect(String(refused)).not.toContain(path)
      expect(String(refused)).not.toContain('heron')
    })

    it('returns one result for each path of a group, and a stable location for each path', async () => {
      const { source, path, set } = await create()
      await set('first')
      const location = await source.locate?.(path, { signal })
      await set('second')
      expect(await source.locate?.(path, { signal })).toBe(location)
      if (isLeasing(source) || source.readGroup === undefined) return
      const missing = `${path}-missing`
      expect(source.groupOf?.(missing)).toBe(source.groupOf?.(path))
      expect(await source.locate?.(missing, { signal })).not.toBe(location)
      const results = await source.readGroup([missing, path], { signal })
      expect(results).toMatchObject([{ code: 'SECRET_UNKNOWN' }, { sizeBytes: 6 }])
    })

    it('rejects with the reason of an aborted signal', async () => {
      const { source, path, set } = await create()
      await set('heron')
      const reason = new Error('enough')
      await expect(take(source, path, { signal: AbortSignal.abort(reason) })).rejects.toBe(reason)
    })
  })
}
