import { expect, it } from 'vitest'
import { killHost } from '../../../test/blocks/worker/placing/mac-host.ts'
import { requires } from '../../../test/support/probes.ts'

it(
  'runWithSecrets on a Mac takes the same option, and leaves no file when it is killed',
  requires('POSIX'),
  async () => {
    const stderr = await killHost(`const { runWithSecrets } = await import('leastwise')
    await runWithSecrets({ db: 'one' }, ['sh', '-c', show + '; read -r line'], onDisk)`)
    expect(stderr).toBe('')
  },
)
