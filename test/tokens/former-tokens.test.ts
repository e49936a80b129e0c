import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { rootCertificates } from 'node:tls'
import { createManualClock, openJoinTokens } from '@leastwise/tokens/node'
import { expect, it } from 'vitest'
import { tempDir } from '../support/temp-dir.ts'

const readSample = (path: string): Buffer => readFileSync(new URL(`../vectors/identity/${path}`, import.meta.url))

it('a stored token without the hash of its roots works once an outdated trust bundle is corrected', async () => {
  const { now, token, trustBundle, unlockKey } = JSON.parse(readSample('blocks-1.json').toString()) as Record<
    'token' | 'trustBundle' | 'unlockKey',
    string
  > & { now: number }
  const directory = tempDir()
  writeFileSync(join(directory, 'tokens.state'), readSample('blocks-1/tokens.state'), { mode: 0o600 })
  let roots = rootCertificates[0]!
  await using tokens = await openJoinTokens({
    directory,
    unlockKey,
    clock: createManualClock({ now }),
    trustBundle: () => roots,
  })
  await expect(tokens.redeem(token)).rejects.toThrowCode('CA_DIGEST_MISMATCH')
  roots = trustBundle
  expect(await tokens.redeem(token)).toMatchObject({ role: 'worker' })
})
