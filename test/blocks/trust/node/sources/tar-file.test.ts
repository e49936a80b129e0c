import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { readFromTar } from '../../../../../blocks/trust/src/node/sources/tar-file.ts'
import { tempDir } from '../../../../support/temp-dir.ts'
import { tarEntry } from '../../tar-entry.ts'

it('a tar file whose folder has a name of 65,000 letters is read quickly', async () => {
  const path = join(tempDir(), 'metadata.tar')
  const entries = ['timestamp', 'root'].flatMap((role) => [
    tarEntry('long', 'L', `${'a'.repeat(65_000)}/${role}.json`),
    tarEntry('short', '0', role),
  ])
  writeFileSync(path, Buffer.concat([...entries, Buffer.alloc(1024)]))
  const before = process.cpuUsage()
  expect(await readFromTar(path, 'root.json', 100)).toEqual(new TextEncoder().encode('root'))
  // A search that begins again at each letter takes ten seconds.
  expect(process.cpuUsage(before).user).toBeLessThan(1_500_000)
})
