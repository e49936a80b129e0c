import { mkdirSync, renameSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { tempDir } from '../../../test/support/temp-dir.ts'

/** As the kubelet writes a volume: all files of a generation below one link, which is exchanged in one step. */
export function kubeletVolume() {
  const directory = tempDir()
  let generation = 0
  return {
    directory,
    write: (files: Readonly<Record<string, string>>) => {
      const before = generation === 0 ? null : join(directory, `..${generation}`)
      generation += 1
      mkdirSync(join(directory, `..${generation}`))
      for (const [name, text] of Object.entries(files)) writeFileSync(join(directory, `..${generation}`, name), text)
      symlinkSync(`..${generation}`, join(directory, '..data_tmp'))
      renameSync(join(directory, '..data_tmp'), join(directory, '..data'))
      for (const name of Object.keys(files)) {
        rmSync(join(directory, name), { force: true })
        symlinkSync(`..data/${name}`, join(directory, name))
      }
      if (before !== null) rmSync(before, { recursive: true })
    },
  }
}
