import { execFileSync } from 'node:child_process'
import { rmSync } from 'node:fs'
import { join } from 'node:path'
import { ageSource } from 'leastwise/sources'
import { newAgeKey } from '../../../../test/peers/support/age.ts'
import { describePeer, needs, program } from '../../../../test/peers/support/needs.ts'
import { tempDir } from '../../../../test/support/temp-dir.ts'
import { secretSourceContract } from '../../ports/secret-source.ts'

describePeer('age', needs('age', 'age-keygen'), () => {
  for (const options of [[], ['--armor']])
    secretSourceContract(['files of age', ...options].join(' '), async () => {
      const directory = tempDir()
      const identityFile = join(directory, 'key.txt')
      const recipient = newAgeKey(identityFile)
      return await Promise.resolve({
        source: ageSource({ directory, identityFile }),
        path: 'db.age',
        set: (value) => {
          const file = join(directory, 'db.age')
          rmSync(file, { force: true })
          if (value !== null) execFileSync(program('age'), [...options, '-r', recipient, '-o', file], { input: value })
        },
        fail: () => {
          rmSync(identityFile)
          newAgeKey(identityFile)
        },
      })
    })
})
