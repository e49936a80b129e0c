import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { admit, openTrust } from 'leastwise/trust'
import { directorySource, systemTrust } from 'leastwise/trust/node'
import { expect, it } from 'vitest'
import { tempDir } from '../../support/temp-dir.ts'

it('the trust state of release 0.2 admits signed work, and refuses withdrawn work', async () => {
  const file = join(tempDir(), 'trust.json')
  writeFileSync(file, readFileSync(new URL('../../vectors/trust/state-0.2.json', import.meta.url)), { mode: 0o600 })
  const trust = await openTrust(systemTrust({ file, source: directorySource(tempDir()) }))
  const verdictOn = (word: string) =>
    admit(
      trust.repository(),
      { image: null, command: ['/bin/echo', word], wants: {} },
      { zone: null },
      Date.UTC(2027, 0),
    )
  expect(['hello', 'withdrawn'].map(verdictOn)).toMatchObject([{ allowed: true }, { allowed: false }])
})
