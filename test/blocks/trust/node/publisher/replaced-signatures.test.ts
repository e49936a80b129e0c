import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { admit, createTrust, type Repository } from '../../../../../blocks/trust/src/index.ts'
import { systemTrust } from '../../../../../blocks/trust/src/node/index.ts'
import {
  type KeptSignature,
  withKeptSignatures,
} from '../../../../../blocks/trust/src/node/publisher/replaced-signatures.ts'
import { tempDir } from '../../../../support/temp-dir.ts'

it('a stored repository of release 0.4 admits a replaced image only with the signature that a node has kept', async () => {
  const { now, image, kept, files } = JSON.parse(
    readFileSync(new URL('../../../../vectors/trust/replaced-image.json', import.meta.url), 'utf8'),
  ) as { now: number; image: string; kept: KeptSignature[]; files: Record<string, string> }
  const fetch = async (name: string) => await Promise.resolve(name in files ? Buffer.from(files[name]!) : null)
  const parts = { ...systemTrust({ file: join(tempDir(), 'seen'), source: { fetch } }), now: () => now }
  const repository = await (await createTrust(Buffer.from(files['root.json']!), parts)).refresh()
  const ask = (from: Repository) => admit(from, { image, command: [], wants: {} }, { zone: null }, now)
  expect(ask(repository)).toMatchObject({ allowed: false })
  expect(ask(withKeptSignatures(repository, kept)!)).toMatchObject({ allowed: true, name: 'db' })
})
