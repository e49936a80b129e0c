import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import * as fc from 'fast-check'
import { expect, it, onTestFinished } from 'vitest'
import { nodeFiles } from '../../../../blocks/log/src/disk/node-files.ts'
import { tempDir } from '../../../support/temp-dir.ts'

const MIB = 1024 * 1024
const content = Uint8Array.from({ length: 3 * MIB + 123 }, (_, at) => at * 31 + (at >>> 8) * 7 + (at >>> 16))

it('a file gives the bytes that were asked for, whatever the order, and fewer only at its end', async () => {
  const directory = tempDir()
  writeFileSync(join(directory, 'file'), content)
  const handle = (await nodeFiles(directory).open('file'))!
  onTestFinished(handle.close)
  await fc.assert(
    fc.property(fc.nat({ max: content.length + 10 }), fc.nat({ max: 2 * MIB }), async (offset, length) => {
      expect(Buffer.compare(await handle.read(offset, length), content.subarray(offset, offset + length))).toBe(0)
    }),
  )
})
