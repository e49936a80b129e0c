import { readdirSync, renameSync, rmSync } from 'node:fs'
import { generateUnlockKey, openCa } from '@leastwise/identity/node'
import { openSecrets } from '@leastwise/secrets/node'
import { expect, it } from 'vitest'
import { tempDir } from '../../../support/temp-dir.ts'

it('no CA is created beside secrets.state, until that file is moved aside', async () => {
  const directory = tempDir()
  const first = await openCa({ directory })
  await (await openSecrets({ directory, unlockKey: generateUnlockKey(), ca: first })).close()
  await first.close()
  rmSync(`${directory}/ca.state`)
  await expect(openCa({ directory })).rejects.toThrowCode('CLUSTER_MISSING')
  expect(readdirSync(directory)).toEqual(['secrets.state'])

  renameSync(`${directory}/secrets.state`, `${directory}/aside`)
  await using second = await openCa({ directory })
  expect(second.clusterId).not.toBe(first.clusterId)
})
