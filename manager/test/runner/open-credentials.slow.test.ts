import { chmodSync, mkdirSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { describe, expect, it, onTestFinished } from 'vitest'
import { NO_ISOLATION_CAPABILITIES } from '../../../blocks/worker/src/isolation/isolation-capabilities.ts'
import { requires } from '../../../test/support/probes.ts'
import { tempDir } from '../../../test/support/temp-dir.ts'
import { openTaskDirectoriesOnDisk } from '../../packages/runner/src/mounts/disk-mount.ts'
import { createProgramPlanner } from '../../packages/runner/src/programs/plan-program.ts'
import { startIsolatingWorker } from './isolating-worker.ts'

/** Writes `HOME/app/key` with the modes that a volume of Kubernetes has by default. */
function writeOpenFile(modeOfHome: number): string {
  const app = join(tempDir(), 'app')
  const file = join(app, 'key')
  mkdirSync(app)
  writeFileSync(file, 'otter')
  chmodSync(file, 0o644)
  chmodSync(app, 0o755)
  chmodSync(dirname(app), modeOfHome)
  return file
}

describe('a credential of a worker under root that has the mode 0644', () => {
  it('is hidden from a task in a namespace', requires('root', 'namespaces'), async () => {
    const file = writeOpenFile(0o755)
    const { run } = await startIsolatingWorker({ credentialFiles: [file, `${file}.removed`, '/dev/null'] })
    expect((await run('[ -e "$1" ] && ! grep -q otter "$1"', file)).exitCode).toBe(0)
  })

  it('is refused as a JWT file at the level uid, if a program reaches it', requires('POSIX'), () => {
    const [jwtFile, dataDirectory] = [writeOpenFile(0o700), tempDir()]
    const mount = openTaskDirectoriesOnDisk(join(dataDirectory, 'tasks'), { mayHoldSecrets: false })
    onTestFinished(mount.remove)
    const capabilities = { ...NO_ISOLATION_CAPABILITIES, root: true, levels: ['uid'] } as const
    const options = { mount, capabilities, dataDirectory, jwtFile, share: [], nodeId: 'node' }
    const plan = createProgramPlanner('job', { uid: 2_000_000_001, isShared: false }, options)
    expect(plan('true', [], {}).level).toBe('uid')
    chmodSync(dirname(dirname(jwtFile)), 0o755)
    expect(() => plan('true', [], {})).toThrowCode('JOIN_JWT_UNUSABLE')
    chmodSync(jwtFile, 0o600)
    expect(plan('true', [], {}).level).toBe('uid')
  })
})
