import { execFileSync } from 'node:child_process'
import { rmSync } from 'node:fs'
import { join } from 'node:path'
import { ageSource } from '@leastwise/cluster/sources'
import { expect, it } from 'vitest'
import { describePeer, needs, program } from '../../../../test/peers/support/needs.ts'
import { tempDir } from '../../../../test/support/temp-dir.ts'
import { createSealingZone } from '../../../../test/trust/sealing-support.ts'
import { secretSourceContract } from '../../ports/secret-source.ts'

describePeer('age', needs('age', 'age-keygen'), () => {
  const newKey = (file: string): string => {
    execFileSync(program('age-keygen'), ['-o', file], { stdio: 'ignore' })
    return execFileSync(program('age-keygen'), ['-y', file], { encoding: 'utf8' }).trim()
  }
  it('opens a sealed value with the rescue key, after a removal and without the directory keys', async () => {
    const [{ publisher, directory }, rescue] = [await createSealingZone(), join(tempDir(), 'rescue.key')]
    await publisher.createZone({ zone: 'web', rescue: newKey(rescue) })
    await publisher.addReader({ zone: 'web', name: 'stolen' })
    await publisher.seal({ zone: 'web', name: 'db', value: 'correct horse' })
    await publisher.removeReader({ zone: 'web', name: 'stolen' })
    rmSync(join(directory, 'keys'), { recursive: true })
    const input = execFileSync(program('age'), ['-d', '-i', rescue, join(directory, 'sealed/web.age')])
    const value = execFileSync(program('age'), ['-d', '-i', '-', join(directory, 'sealed/web/db.age')], { input })
    expect(String(value)).toBe('correct horse')
  })

  for (const options of [[], ['--armor']])
    secretSourceContract(['files of age', ...options].join(' '), async () => {
      const directory = tempDir()
      const identityFile = join(directory, 'key.txt')
      const recipient = newKey(identityFile)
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
          newKey(identityFile)
        },
      })
    })
})
