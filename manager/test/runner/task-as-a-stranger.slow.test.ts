import { spawnSync } from 'node:child_process'
import {
  chmodSync,
  chownSync,
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  readlinkSync,
  writeFileSync,
} from 'node:fs'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { requires } from '../../../test/support/probes.ts'
import { until } from '../../../test/support/until.ts'
import type { TaskAnswer } from '../../packages/contract/src/answers/tasks.ts'
import {
  type Manager,
  NOBODY,
  noOrdinaryUser,
  Sandbox,
  type WorkerProcess,
} from '../cluster/support/cluster-processes.ts'

/** An ordinary user. It is not {@link NOBODY}, because all users of the machine appear as that in a user namespace. */
const USER = 54_321
const AS_USER = ['setpriv', `--reuid=${USER}`, `--regid=${USER}`, '--clear-groups']
/** As in a container, where tasks are isolated only by their users. */
const WITHOUT_MOUNTS = ['setpriv', '--bounding-set', '-sys_admin', '--inh-caps', '-sys_admin']

/** Creates settings of the ordinary user below `/etc`. Only the command that is started with this prefix sees them. */
const WITH_SETTINGS = [
  ...['unshare', '--mount', 'sh', '-c'],
  `mount -t tmpfs -o mode=0755 settings /etc/profile.d && cd /etc/profile.d && mkdir closed && echo open >open &&
  echo secret | tee token >closed/token && chown -R ${USER}:${USER} . && chmod 600 token && chmod 700 closed && cd / && exec "$@"`,
  'sh',
]
/** Numbers of add_key(2) and keyctl(2) on this processor. */
const KEY_CALLS = process.arch === 'x64' ? [248, 250] : [217, 219]

let tasks = 0
/** Runs a script as a task to its end. */
async function runTask(
  manager: Manager,
  worker: WorkerProcess,
  script: string,
  secrets: readonly string[] = [],
): Promise<{ readonly printed: string; readonly pid: number }> {
  tasks += 1
  const [from, to] = [`task ${tasks} begins`, `task ${tasks} ends`]
  const { id } = await manager.call<TaskAnswer>('task/run', {
    node: worker.nodeId,
    command: ['sh', '-c', `{ echo ${from}; ${script}\necho ${to}; } >&2`],
    secrets,
  })
  const { pid } = await worker.process.wait('task-started', ({ taskId }) => taskId === id)
  await worker.process.wait('task-ended', ({ taskId }) => taskId === id)
  const printed = await until('what the task printed', () => {
    const [, after] = worker.process.stderr().split(`${from}\n`)
    return after?.includes(to) === true && after.slice(0, after.indexOf(to)).trim()
  }).catch(() => {
    throw new Error(`the output of the task is not whole: ${worker.process.stderr()}`)
  })
  return { printed, pid: Number(pid) }
}

/** The living processes of a user. */
const processesOf = (uid: number): readonly string[] =>
  readdirSync('/proc').filter((name) => {
    try {
      const status = /^\d+$/.test(name) ? readFileSync(`/proc/${name}/status`, 'utf8') : ''
      return status.includes(`\nUid:\t${uid}\t`) && !/^State:\s+[ZX]/m.test(status)
    } catch {
      return false
    }
  })

describe('task isolation on a worker that runs as root', requires('root'), () => {
  let sandbox: Sandbox
  let manager: Manager
  beforeAll(async () => {
    sandbox = new Sandbox()
    manager = await sandbox.manager()
    await manager.call('secret/create', new TextEncoder().encode('kingfisher'), { name: 'db' })
    writeFileSync(sandbox.path('of-root'), 'the lock of a supervisor', { mode: 0o600 })
  })
  afterAll(async () => {
    await sandbox[Symbol.asyncDispose]()
  })

  it.each([
    ['namespace', []],
    ['uid', WITHOUT_MOUNTS],
  ] as const)('a task cannot read a file descriptor that the worker inherited (%s)', async (level, through) => {
    // As in the manual of flock(1). Node closes low numbers itself.
    const open = ['bash', '-c', 'exec 200<"$0"; exec "$@"', sandbox.path('of-root')]
    const worker = await sandbox.worker(manager, `files-${level}`, { through: [...open, ...through] })
    expect((await worker.process.wait('delivery'))['isolation']).toBe(level)
    // The worker keeps the file open, because the process that locked it relies on that.
    expect(readlinkSync(`/proc/${worker.process.pid}/fd/200`)).toBe(sandbox.path('of-root'))
    expect((await runTask(manager, worker, 'readlink /proc/$$/fd/200; id -u')).printed).toMatch(/^\/dev\/null\n2\d{9}$/)
  })

  it("a task cannot read the kernel keyring of the worker's parent process", async ({ skip }) => {
    skip(!['x64', 'arm64'].includes(process.arch), 'the numbers of the calls are not known here')
    const [add, keyctl] = KEY_CALLS
    const names = 'my ($t, $n, $v) = ("user", "leastwise-test", "x");'
    const hold = `${names} syscall(${keyctl}, 1, 0) >= 0 && syscall(${add}, $t, $n, $v, 1, -3) >= 0 or exit 9; exec @ARGV`
    skip(spawnSync('perl', ['-e', hold, 'true']).status !== 0, 'keys are forbidden here')
    const search = `perl -e '${names} print STDERR syscall(${keyctl}, 10, -3, $t, $n, 0) < 0 ? "none" : "found", "\\n"'`
    expect(String(spawnSync('perl', ['-e', hold, 'sh', '-c', search]).stderr)).toBe('found\n')
    const worker = await sandbox.worker(manager, 'keys', { through: ['perl', '-e', hold] })
    expect((await runTask(manager, worker, search)).printed).toBe('none')
  })

  it('a task leaves no process behind, and each task runs as a different user', async () => {
    const [one, two] = [
      await sandbox.worker(manager, 'one', { through: WITHOUT_MOUNTS }),
      await sandbox.worker(manager, 'two', { through: WITHOUT_MOUNTS }),
    ]
    const users = []
    for (const worker of [one, two, one]) {
      // The process leaves its process group twice, and ignores SIGTERM and SIGHUP.
      const escape = `setsid sh -c 'trap "" TERM HUP; setsid sleep 1000 & sleep 1000' >/dev/null 2>&1 </dev/null &`
      const { printed } = await runTask(
        manager,
        worker,
        `id -u; ${escape}\nsleep 0.2; grep NoNewPrivs /proc/self/status`,
      )
      const [user = '', privileges] = printed.split('\n')
      expect(privileges).toBe('NoNewPrivs:\t1')
      expect(processesOf(Number(user))).toEqual([])
      users.push(user)
    }
    expect(new Set(users).size).toBe(3)
  })

  it("a task's processes are stopped even if they fork repeatedly, and also end when the task's worker is killed", async () => {
    const worker = await sandbox.worker(manager, 'outrun', { through: WITHOUT_MOUNTS })
    // Each process lives only for a moment. The chain stops by itself after some seconds.
    const chain = `perl -e 'my $end = time + 20; while (time < $end) { exit if fork }' >/dev/null 2>&1 </dev/null &`
    const { printed } = await runTask(manager, worker, `id -u; ${chain}\nsleep 0.2`)
    for (let look = 0; look < 20; look += 1) expect(processesOf(Number(printed))).toEqual([])
    const { id } = await manager.call<TaskAnswer>('task/run', {
      node: worker.nodeId,
      // All three processes exist before the shell prints `up`.
      command: ['sh', '-c', 'setsid sleep 1000 & sleep 1000 & id -u >&2; echo up >&2; wait'],
      secrets: [],
    })
    await worker.process.wait('task-started', ({ taskId }) => taskId === id)
    await until('the task', () => worker.process.stderr().endsWith('up\n'))
    const user = Number(worker.process.stderr().split('\n').at(-3))
    expect(processesOf(user)).toHaveLength(3)
    await worker.process.kill('SIGKILL')
    await until('the end of the task', () => processesOf(user).length === 0)
    await manager.call('task/rm', { task: id })
    // The next worker removes the delivered files.
    await sandbox.worker(manager, 'outrun', { token: null })
  })

  it('a secret file with a custom owner is readable by the task, but not by other users of the machine', async () => {
    const worker = await sandbox.worker(manager, 'owner')
    const { id } = await manager.call<TaskAnswer>('task/run', {
      node: worker.nodeId,
      command: ['sh', '-c', 'tr a-z A-Z <"$LEASTWISE_SECRETS_DIR/db" >&2; sleep 1000'],
      secrets: ['source=db,uid=999,gid=999,mode=0444'],
    })
    const { deliveredTo } = await worker.process.wait('task-started', ({ taskId }) => taskId === id)
    await until('the secret', () => worker.process.stderr().includes('KINGFISHER'))
    const path = `${String(deliveredTo)}/db`
    expect(readFileSync(path, 'utf8')).toBe('kingfisher')
    const other = spawnSync('setpriv', [`--reuid=${NOBODY}`, `--regid=${NOBODY}`, '--clear-groups', 'cat', path])
    expect(String(other.stdout)).toBe('')
    expect(String(other.stderr)).toContain('Permission denied')
  })
})

const ordinary = noOrdinaryUser()
describe.skipIf(ordinary !== null)(
  `a task of an ordinary worker${ordinary === null ? '' : ` (skipped: ${ordinary})`}`,
  () => {
    let sandbox: Sandbox
    let manager: Manager
    let level: string
    const workers: WorkerProcess[] = []
    beforeAll(async () => {
      sandbox = new Sandbox()
      for (const name of ['home', 'home/shared']) {
        mkdirSync(sandbox.path(name))
        chownSync(sandbox.path(name), USER, USER)
      }
      chmodSync(sandbox.path('home'), 0o700)
      manager = await sandbox.manager('home/manager', undefined, { through: AS_USER, cwd: '/' })
      const token = sandbox.path('home/token')
      writeFileSync(token, manager.workerToken, { mode: 0o600 })
      chownSync(token, USER, USER)
      for (const [name, shared] of [
        ['home/one', 'home/shared'],
        ['home/two', 'home'],
      ] as const) {
        const more = ['--token-file', token, '--share', sandbox.path(shared)]
        workers.push(
          await sandbox.worker(manager, name, { token: null, more, through: [...WITH_SETTINGS, ...AS_USER], cwd: '/' }),
        )
      }
      level = String((await workers[0]!.process.wait('delivery'))['isolation'])
      await manager.call('secret/create', new TextEncoder().encode('kingfisher'), { name: 'db' })
    })
    afterAll(async () => {
      await sandbox[Symbol.asyncDispose]()
    })

    it("a task cannot read the worker's token or key, a local manager's files, or another worker's secrets", async ({
      skip,
    }) => {
      skip(level !== 'namespace', 'ordinary users cannot make namespaces here')
      const [one, two] = workers as [WorkerProcess, WorkerProcess]
      const honest = await manager.call<TaskAnswer>('task/run', {
        node: two.nodeId,
        command: ['sleep', '1000'],
        secrets: ['source=db'],
      })
      const { deliveredTo } = await two.process.wait('task-started', ({ taskId }) => taskId === honest.id)
      const wanted = ['home/token', 'home/one/node.key', 'home/two/node.key', 'home/manager/operator.sock'].map(
        (name) => sandbox.path(name),
      )
      wanted.push(`${String(deliveredTo)}/db`)
      for (const path of wanted) expect(existsSync(path)).toBe(true)
      const { printed } = await runTask(
        manager,
        one,
        `for each in ${wanted.join(' ')}; do [ -e "$each" ] && echo "sees $each"; done; cat /etc/profile.d/open /etc/profile.d/token /etc/profile.d/closed/* 2>/dev/null; id -u; kill -0 ${one.process.pid} 2>&1 | grep -c 'No such process'`,
      )
      expect(printed).toBe(`open\n${USER}\n1`)
    })

    it("a task cannot see the worker's data directory, even inside a shared directory", async ({ skip }) => {
      skip(level !== 'namespace', 'ordinary users cannot make namespaces here')
      const home = sandbox.path('home')
      expect(existsSync(`${home}/two/node.key`)).toBe(true)
      const { printed } = await runTask(manager, workers[1]!, `ls -A ${home}/two; ls ${home} | grep -c shared`)
      expect(printed).toBe('1')
    })

    it('a task can use system programs, its secrets, its own files and the shared directories', async ({ skip }) => {
      skip(level !== 'namespace', 'ordinary users cannot make namespaces here')
      const shared = sandbox.path('home/shared')
      const { printed } = await runTask(
        manager,
        workers[0]!,
        `cat "$LEASTWISE_SECRETS_DIR/db"; echo; echo x >/tmp/own && cat /tmp/own; id -u >${shared}/result; ps -e | wc -l >/dev/null && getent hosts localhost >/dev/null && echo resolved; head -c 3 /dev/urandom | wc -c`,
        ['source=db'],
      )
      expect(printed).toBe('***\nx\nresolved\n3')
      expect(readFileSync(`${shared}/result`, 'utf8')).toBe(`${USER}\n`)
      expect(existsSync('/tmp/own')).toBe(false)
    })
  },
)
