import { spawn } from 'node:child_process'
import { chmodSync, chownSync, mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { LINK_VERSION } from '@leastwise/protocol/links/block-links.ts'
import { describe, expect, it, onTestFinished } from 'vitest'
import { freshRoot } from '../../../../packages/secrets/node/tmpfs-root.ts'
import { requires } from '../../../../support/probes.ts'
import { tempDir } from '../../../../support/temp-dir.ts'
import { until } from '../../../../support/until.ts'
import { canDropUser, compiled } from '../../as-ordinary-user.ts'

const NOBODY = 65534

/**
 * A worker with the built package. The task `thief` tries to read each file of the task `victim`, and the worker's key.
 * The worker then releases `thief`, whose program ignores SIGTERM. The program of `victim` has left its process group.
 */
const WORKER = `
import { execSync } from 'node:child_process'
import { once } from 'node:events'
import { generateUnlockKey, memoryStore, openSecrets, receiveSecrets } from 'leastwise/secrets/node'

const [app, tmpfs, mark] = process.argv.slice(2)
const ca = { clusterId: 'c', node: async () => ({}), evictions: async () => '' }
const secrets = await openSecrets({ store: memoryStore(), unlockKey: generateUnlockKey(), ca })
const link = {
  version: ${LINK_VERSION},
  credentials: () => '',
  confirmList: () => {},
  renewIfDueSoon: async () => {},
  directory: app + '/identity',
  askSecrets: (...given) => secrets[Symbol.for('leastwise.secrets.link')].answer('n', ...given),
}
const identity = { nodeId: 'n', clientOptions: () => ({}), updateEvictions: async () => {}, renewNow: async () => {} }
identity[Symbol.for('leastwise.identity.link')] = link
const grant = async (taskId, value) => {
  await secrets.put(taskId, value)
  await secrets.grant({ taskId, nodeId: 'n', files: { key: taskId } })
}
const shell = async (start, script) => {
  const program = await start('sh', ['-c', script], { cwd: app, stdio: ['ignore', 'pipe', 'ignore'] })
  return { ...program, line: String((await once(program.child.stdout, 'data'))[0]).trim() }
}
const jobs = {
  victim: async ({ start }) => {
    await shell(start, 'setsid sleep ' + mark + ' & echo ready; sleep ' + mark)
    await grant('thief', 'heron')
  },
  thief: async ({ start }) => {
    const files = execSync('find ' + tmpfs + ' -name key -type f', { encoding: 'utf8' }).replaceAll('\\n', ' ')
    const steal = 'cat ' + files + ' /proc/*/root/run/secrets/key identity/key | grep -o otter'
    const { line, exited } = await shell(start, 'trap "" TERM; echo $(cat $LEASTWISE_SECRETS_DIR/key) $(' + steal + '); sleep 600')
    await secrets.release('thief')
    console.log(line, (await exited).code === 0 ? 'ended' : 'killed')
  },
}
const onError = (error) => console.log(error.code ?? error.message)
setInterval(() => {}, 1000)
await grant('victim', 'otter')
await receiveSecrets({ identity, tmpfs, stopGraceMs: 50, run: (task) => jobs[task.taskId](task), onError })
`

function countProcesses(commandLine: string): number {
  const has = (pid: string): boolean => {
    try {
      return readFileSync(`/proc/${pid}/cmdline`, 'utf8') === commandLine
    } catch {
      return false
    }
  }
  return readdirSync('/proc').filter(has).length
}

function startWorker(rights: readonly string[], uid = 0) {
  const [code, app, tmpfs, mark] = [compiled(), tempDir(), freshRoot(), `600.${process.pid}${Date.now()}`]
  writeFileSync(join(code, 'main.js'), WORKER)
  for (const path of [tmpfs, join(app, 'identity')]) mkdirSync(path)
  writeFileSync(join(app, 'identity/key'), 'otter', { mode: 0o600 })
  for (const path of [app, tmpfs]) chmodSync(path, 0o755)
  for (const path of [app, tmpfs, join(app, 'identity'), join(app, 'identity/key')]) chownSync(path, uid, uid)
  const words = [...rights, process.execPath, '--no-warnings', join(code, 'main.js'), app, tmpfs, mark]
  const worker = spawn('setpriv', words, { cwd: '/', stdio: ['ignore', 'pipe', 'pipe'] })
  onTestFinished(() => void worker.kill('SIGKILL'))
  let output = ''
  for (const stream of [worker.stdout, worker.stderr]) stream.on('data', (bytes) => (output += String(bytes)))
  const said = async () => await until('the output of the worker', () => output.endsWith('\n') && output)
  return { worker, tmpfs, said, sleepers: () => countProcesses(`sleep\0${mark}\0`) }
}

const only = (capabilities: string) => ['--inh-caps=-all', `--bounding-set=-all${capabilities}`]

describe.runIf(canDropUser())('the programs of task.start', requires('root', 'namespaces'), () => {
  it.each<[string, readonly string[], number?]>([
    ['root', []],
    ['a plain user', [`--reuid=${NOBODY}`, `--regid=${NOBODY}`, '--clear-groups'], NOBODY],
    ['root that cannot mount, as in a container', only(',+chown,+dac_override,+fowner,+kill,+setgid,+setuid')],
    ['root that cannot signal either', only(',+chown,+dac_override,+fowner,+setgid,+setuid')],
  ])(
    'read no file of another task or of the identity, and die with a killed worker: %s',
    async (_title, rights, uid) => {
      const { worker, tmpfs, said, sleepers } = startWorker(rights, uid)
      expect(await said()).toBe('heron killed\n')
      await until('both processes of the other task', () => sleepers() === 2)
      worker.kill('SIGKILL')
      await until('the end of the programs', () => sleepers() === 0)
      await until('the wiping', () => readdirSync(tmpfs).length === 0)
    },
  )

  it.each([
    ['any capability', ''],
    ['the right to wipe the files of other users', ',+chown,+setgid,+setuid'],
  ])('do not start under root without %s', async (_title, capabilities) => {
    const { said, sleepers } = startWorker(only(capabilities))
    expect([await said(), sleepers()]).toEqual(['ISOLATION_UNAVAILABLE\n', 0])
  })
})
