import { symlinkSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { setImmediate as turn } from 'node:timers/promises'
import { Encrypter, generateIdentity, identityToRecipient } from 'age-encryption'
import { ageSource, directorySource } from 'leastwise/sources'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { MAX_SECRET_BYTES } from '../../../../packages/secrets/src/limits.ts'
import { requires } from '../../../../test/support/probes.ts'
import { tempDir } from '../../../../test/support/temp-dir.ts'
import { textFrom } from '../../ports/secret-source.ts'
import { kubeletVolume } from '../../support/kubelet-volume.ts'

const { signal } = new AbortController()

describe('the directory secret source', () => {
  it(
    'returns a consistent set of files, even if the kubelet swaps the directory during the read',
    requires('POSIX'),
    async () => {
      const { directory, write } = kubeletVolume()
      const source = directorySource(directory)
      const names = ['ca', 'cert', 'key']
      const writeAll = (value: string): void => {
        write(Object.fromEntries(names.map((name) => [name, value])))
      }
      for (let turns = 0; turns < 60; turns += 3) {
        writeAll('old')
        const reading = source.readGroup?.(names, { signal })
        for (let at = 0; at < turns; at += 1) await turn()
        writeAll('newer')
        const sizes = (await reading)?.map((one) => (one instanceof Error ? one.message : one.sizeBytes))
        expect([
          [3, 3, 3],
          [5, 5, 5],
        ]).toContainEqual(sizes)
      }
    },
  )

  it('reports an error for each bad file, and still reads the other files', requires('POSIX'), async () => {
    const directory = tempDir()
    writeFileSync(join(directory, 'large'), Buffer.alloc(MAX_SECRET_BYTES + 1))
    writeFileSync(join(directory, 'well'), 'heron')
    symlinkSync('loop', join(directory, 'loop'))
    const results = await directorySource(directory).readGroup?.(['large', 'loop', '.', 'well'], { signal })
    const codes = ['SECRET_VALUE_SIZE', 'SOURCE_FAILED', 'SOURCE_FAILED'].map((code) => ({ code }))
    expect(results).toMatchObject([...codes, { sizeBytes: 5 }])
    await expect(textFrom(directorySource(join(directory, 'away')), 'db')).rejects.toThrow(/directory .* is missing/)
  })
})

describe('the secret source for age-encrypted files', () => {
  async function encrypted(value: string) {
    const directory = tempDir()
    const [identity, identityFile, encrypter] = [await generateIdentity(), join(directory, 'key'), new Encrypter()]
    writeFileSync(identityFile, identity, { mode: 0o600 })
    encrypter.addRecipient(await identityToRecipient(identity))
    writeFileSync(join(directory, 'db.age'), await encrypter.encrypt(value))
    return {
      identity,
      identityFile,
      read: async () => await textFrom(ageSource({ directory, identityFile }), 'db.age'),
    }
  }

  it('decrypts a secret of the maximum size', async () => {
    const { read } = await encrypted('x'.repeat(MAX_SECRET_BYTES))
    expect((await read()).length).toBe(MAX_SECRET_BYTES)
  })

  it('reports a damaged age private key (identity) without quoting the key', async () => {
    const { identity, identityFile, read } = await encrypted('heron')
    writeFileSync(identityFile, identity.slice(0, -1))
    expect(await read().catch(String)).toMatch(/has a damaged AGE-SECRET-KEY; copy it as age-keygen wrote it$/)
  })

  it('tells the user to install the age-encryption package if that package is missing', async () => {
    const { read } = await encrypted('heron')
    vi.doMock('age-encryption', () => {
      throw new Error('not installed')
    })
    onTestFinished(() => {
      vi.doUnmock('age-encryption')
    })
    await expect(read()).rejects.toThrow(/npm install age-encryption/)
  })
})
