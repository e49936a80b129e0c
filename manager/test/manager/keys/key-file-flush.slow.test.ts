import { join } from 'node:path'
import { openManager } from 'leastwise'
import { expect, it } from 'vitest'
import { requires } from '../../../../test/support/probes.ts'
import { recordFlushes } from '../../../../test/support/recorded-flushes.ts'
import { tempDir } from '../../../../test/support/temp-dir.ts'

it('a manager flushes the directory of its key file before it opens its log', requires('Linux'), async () => {
  const options = { directory: join(tempDir(), 'manager'), listen: '127.0.0.1:0' }
  await (await openManager(options)).close()
  const flushes = await recordFlushes(join(options.directory, 'state'))
  await (await openManager(options)).close()
  expect(flushes()[0]).toMatch(/^\/: .*node\.key/)
})
