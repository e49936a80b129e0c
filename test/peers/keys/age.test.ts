import { execFileSync } from 'node:child_process'
import { rmSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { createSealingZone } from '../../blocks/trust/sealing-support.ts'
import { tempDir } from '../../support/temp-dir.ts'
import { newAgeKey } from '../support/age.ts'
import { describePeer, needs, program } from '../support/needs.ts'

describePeer('age', needs('age', 'age-keygen'), () => {
  it('opens a sealed value with the rescue key, after a removal and without the directory keys', async () => {
    const [{ publisher, directory }, rescue] = [await createSealingZone(), join(tempDir(), 'rescue.key')]
    await publisher.createZone({ zone: 'web', rescue: newAgeKey(rescue) })
    await publisher.addReader({ zone: 'web', name: 'stolen' })
    await publisher.seal({ zone: 'web', name: 'db', value: 'correct horse' })
    await publisher.removeReader({ zone: 'web', name: 'stolen' })
    rmSync(join(directory, 'keys'), { recursive: true })
    const input = execFileSync(program('age'), ['-d', '-i', rescue, join(directory, 'sealed/web.age')])
    const value = execFileSync(program('age'), ['-d', '-i', '-', join(directory, 'sealed/web/db.age')], { input })
    expect(String(value)).toBe('correct horse')
  })
})
