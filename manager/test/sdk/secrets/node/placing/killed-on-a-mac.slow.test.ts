import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { readdirSync } from 'node:fs'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { expect, it, onTestFinished } from 'vitest'
import { requires } from '../../../../../../test/support/probes.ts'
import { tempDir } from '../../../../../../test/support/temp-dir.ts'
import { until } from '../../../../../../test/support/until.ts'

/** A Mac has no `/proc`, and no `setpriv` that ends a program with its parent. */
const AS_MAC = `import fs from 'node:fs'
  import { syncBuiltinESMExports } from 'node:module'
  Object.defineProperty(process, 'platform', { value: 'darwin' })
  for (const name of ['accessSync', 'existsSync', 'readdirSync']) {
    const call = fs[name]
    fs[name] = (path, ...rest) => call(/^.(proc|dev.shm|run.user)|setpriv$/.test(path) ? '/absent' : path, ...rest)
  }
  syncBuiltinESMExports()
  const { dangerouslyWriteSecretsToDisk, openSecrets, placeSecrets, receiveSecrets } = await import('@leastwise/secrets/node')
  const onDisk = { [dangerouslyWriteSecretsToDisk]: true }
  const show = 'cat "$LEASTWISE_SECRETS_DIR/db"'`

/** Kills a host when its program has printed the secret. Waits until its files and all holders of its pipes are gone. */
async function killHost(code: string): Promise<string> {
  const temporary = tempDir()
  const host = spawn(process.execPath, ['--input-type=module', '-e', `${AS_MAC}\n${code}`], {
    cwd: join(import.meta.dirname, '../../../../../../test'),
    env: { TMPDIR: temporary },
  })
  onTestFinished(() => void host.kill('SIGKILL'))
  const stderr = text(host.stderr)
  expect(String(await Promise.race([once(host.stdout, 'data'), stderr]))).toBe('one')
  expect(readdirSync(temporary)).not.toEqual([])
  host.kill('SIGKILL')
  await until('the removal', () => readdirSync(temporary).length === 0)
  await until('the end of the programs', () => host.stderr.readableEnded)
  return await stderr
}

it('a worker on a Mac warns once, and leaves no file or program when it is killed', requires('POSIX'), async () => {
  const stderr = await killHost(`
    const { generateUnlockKey, memoryStore, openCa, openIdentity } = await import('@leastwise/identity/node')
    await (await placeSecrets({ db: 'first' }, onDisk)).close()
    const shared = { store: memoryStore(), unlockKey: generateUnlockKey() }
    const ca = await openCa(shared)
    const [secrets, identity] = [await openSecrets({ ...shared, ca }), await openIdentity({ ...shared, ca })]
    const peer = { nodeId: identity.nodeId, clusterId: ca.clusterId }
    await secrets.put('db', 'one')
    await secrets.grant({ taskId: 'a', nodeId: peer.nodeId, files: { db: 'db' } })
    const run = async (task) => {
      const { child } = await task.start('sh', ['-c', 'sleep 200 & ' + show + '; wait'], { stdio: [0, 'pipe', 2] })
      child.stdout.pipe(process.stdout)
    }
    await receiveSecrets({ identity, run, ask: (after) => secrets.assignments(peer, after), ...onDisk })`)
  expect(stderr.match(/LEASTWISE_\w+/g)).toEqual(['LEASTWISE_SECRETS_ON_DISK'])
})

it(
  'runWithSecrets on a Mac takes the same option, and leaves no file when it is killed',
  requires('POSIX'),
  async () => {
    const stderr = await killHost(`const { runWithSecrets } = await import('@leastwise/cluster')
    await runWithSecrets({ db: 'one' }, ['sh', '-c', show + '; read -r line'], onDisk)`)
    expect(stderr).toBe('')
  },
)
