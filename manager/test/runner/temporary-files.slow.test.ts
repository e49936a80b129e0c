import { randomUUID } from 'node:crypto'
import { chmodSync, existsSync, mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { type HandledTask, type NodeOptions, openManager, openNode } from 'leastwise'
import { describe, expect, it, onTestFinished } from 'vitest'
import { failWith, mockFs } from '../../../test/packages/secrets/node/mock-fs.ts'
import { requires } from '../../../test/support/probes.ts'
import { tempDir } from '../../../test/support/temp-dir.ts'
import { until } from '../../../test/support/until.ts'
import { secret, startExecutor, task as wireTask } from '../cluster/support/executor-support.ts'

const SECRET = '"$LEASTWISE_SECRETS_DIR/db"'
const TEMPORARY_DIRECTORIES = ['/tmp', '/var/tmp', '/dev/shm']
const READY = { readyWithinMs: 60_000 }

/** Returns a path in a directory of the machine, which is removed at the end of the test. */
function unusedPathIn(directory: string): string {
  const path = join(directory, `lw-test-${randomUUID()}`)
  onTestFinished(() => rmSync(path, { recursive: true, force: true }))
  return path
}

function createDirectoryIn(parent: string, mode: number): string {
  const path = unusedPathIn(parent)
  mkdirSync(path)
  chmodSync(path, mode)
  return path
}

const waitFor = (path: string): string => `until [ -e ${path} ]; do sleep 0.05; done`

async function openCluster(level: string, options: Partial<NodeOptions> = {}) {
  if (level === 'uid') mockFs('accessSync', /\/unshare$/, failWith('ENOENT'))
  const directory = tempDir()
  const manager = await openManager({ directory: join(directory, 'manager'), listen: '127.0.0.1:0' })
  onTestFinished(manager.close)
  await manager.secrets.create({ name: 'db', value: 'otter' })
  const { token } = await manager.tokens.create({ role: 'worker' })
  const node = await openNode({ directory: join(directory, 'node'), managers: [manager.address], token, ...options })
  onTestFinished(node.close)
  const work = { nodeId: node.id, secrets: { db: 'db' } }
  const run = async (...command: [string, ...string[]]) =>
    await manager.tasks.ended((await manager.tasks.create({ ...work, command }, READY)).id)
  /** Returns the result of `use`, which runs as the function of a task. */
  async function inFunction<Result>(use: (task: HandledTask) => Promise<Result>): Promise<Result> {
    const handler = `job-${randomUUID()}`
    let result: Promise<Result> | undefined
    node.run(handler, async (task) => {
      result = use(task)
      await result
    })
    await manager.tasks.ended((await manager.tasks.create({ ...work, handler }, READY)).id)
    return await result!
  }
  const print = async (script: string, where = {}): Promise<string> =>
    await inFunction(async (task) => (await task.spawn('sh', ['-c', `exec 2>&1; ${script}`], where)).stdout.trim())
  return { manager, work, run, inFunction, print }
}

describe.each(['namespace', 'uid'])('a node under root at level %s', requires('root', 'namespaces'), (level) => {
  it.each([{ share: ['/tmp'] }, { ephemeral: false }])('shares /tmp with the options %j', async (options) => {
    const { run, print } = await openCluster(level, options)
    const copy = unusedPathIn('/tmp')
    await run('sh', '-c', `wc -c <${SECRET} >${copy}`)
    expect(await print(`cat ${copy}; echo "$PWD $TMPDIR"`)).toBe('5\n/')
  })

  it('starts a command with an empty home, and keeps none of its files', async () => {
    const { run } = await openCluster(level)
    const copies = TEMPORARY_DIRECTORIES.map(unusedPathIn)
    const script = `[ "$PWD" = / ] && cd && [ -z "$(ls -A)" ] && tee copy ${copies.join(' ')} <${SECRET} >/dev/stdout`
    expect(await run('sh', '-c', script)).toMatchObject({ state: 'complete' })
    expect(copies.filter((path) => existsSync(path))).toEqual([])
  })

  it("hides a service's files from a task, and removes them after its last copy", async () => {
    const { manager, work, print } = await openCluster(level)
    const [copy, signs] = [unusedPathIn('/tmp'), createDirectoryIn('/run', 0o777)]
    const command = ['sh', '-c', `cat ${SECRET} >${copy} && touch ${signs}/$LEASTWISE_TASK_ID && exec sleep 600`]
    await manager.services.apply({ name: 'shop', ...work, replicas: 2, command })
    await until('two copies', () => {
      const ids = manager.services.inspect('shop').tasks.map(({ id }) => id)
      return ids.length === 2 && ids.every((id) => existsSync(join(signs, id)))
    })
    expect(await print(`cat ${copy}`)).toMatch(level === 'uid' ? 'Permission denied' : 'No such file')

    await manager.services.apply({ name: 'shop', ...work, replicas: 1, command })
    // The manager forgets a copy as soon as its node has reported the end.
    await until(
      'the end of one copy',
      () => manager.tasks.list().filter(({ service }) => service === 'shop').length === 1,
    )
    expect(existsSync(copy)).toBe(level === 'uid')
    await manager.services.remove('shop')
    await until('the removal of the file', () => !existsSync(copy))
  })

  it('with ephemeral, gives each program of a function its own home, and keeps files in cwd', async () => {
    const { inFunction } = await openCluster(level, { ephemeral: true })
    const cwd = createDirectoryIn('/run', 0o777)
    const output = await inFunction(async (task) => {
      await task.spawn('sh', ['-c', 'touch kept ~/lost'], { cwd })
      return await task.spawn('sh', ['-c', `ls -A; ls -A ${cwd}; cat /proc/self/oom_score_adj`])
    })
    expect(output).toEqual({ code: 0, signal: null, stdout: 'kept\n1000\n', stderr: '' })
  })

  it('keeps the HOME that a program was given', async () => {
    const { print } = await openCluster(level)
    expect(await print('echo "$HOME"', { env: { HOME: '/srv' } })).toBe('/srv')
  })

  it('lets a program copy its directory of secrets', async () => {
    const { print } = await openCluster(level)
    expect(await print('cp -r "$LEASTWISE_SECRETS_DIR" ~/copy; wc -c <~/copy/db')).toBe('5')
  })

  it('refuses a cwd that the program cannot enter', async () => {
    const { print } = await openCluster(level)
    const cwd = createDirectoryIn('/run', 0o700)
    await expect(print('true', { cwd })).rejects.toMatchObject({
      code: 'TASK_INVALID',
      message: `under root, a program enters cwd as its own user, who cannot pass ${cwd}; choose another cwd`,
    })
  })

  it.each([false, true])("lets a function's program outlive another one, with ephemeral: %s", async (ephemeral) => {
    const { inFunction } = await openCluster(level, { ephemeral })
    const signs = createDirectoryIn('/run', 0o777)
    const exit = await inFunction(async (task) => {
      const server = task.spawn('sh', ['-c', `touch ${signs}/up; ${waitFor(`${signs}/stop`)}`])
      await task.spawn('sh', ['-c', waitFor(`${signs}/up`)])
      writeFileSync(join(signs, 'stop'), '')
      return await server
    })
    expect(exit).toMatchObject({ code: 0, signal: null })
  })

  it("returns a program's whole output beside another one, although a daemon keeps that output open", async () => {
    const { inFunction } = await openCluster(level, {})
    const signs = createDirectoryIn('/run', 0o777)
    const daemon = `setsid sh -c 'touch ${signs}/daemon; exec sleep 600' & ${waitFor(`${signs}/daemon`)}`
    const { code, stdout } = await inFunction(async (task) => {
      void task.spawn('sh', ['-c', `touch ${signs}/up; exec sleep 600`])
      return await task.spawn('sh', ['-c', `${waitFor(`${signs}/up`)}; ${daemon}; head -c 1000000 /dev/zero`])
    })
    expect([code, stdout.length]).toEqual([0, 1_000_000])
  })
})

describe('a node under root', requires('root', 'namespaces'), () => {
  it('rejects a command in /tmp as a fault of the task', async () => {
    const { run } = await openCluster('namespace')
    const tool = join(createDirectoryIn('/tmp', 0o755), 'tool')
    writeFileSync(tool, '#!/bin/sh', { mode: 0o755 })
    const { state, message } = await run(tool)
    expect([state, message]).toEqual(['rejected', expect.stringMatching(/^TASK_INVALID: the command is in \/tmp, /)])
  })

  it('rejects a program if a share lies in /tmp, and names the remedy', async () => {
    const { run } = await openCluster('namespace', { share: [createDirectoryIn('/tmp', 0o755)] })
    expect((await run('true')).message).toMatch(/^TASK_INVALID: share \S+ is in \/tmp, .* add '\/tmp' to share/)
  })

  it('refuses wrong arguments of task.spawn', async () => {
    const { inFunction } = await openCluster('namespace')
    const wrongArguments = [[''], ['true', 'a b'], ['true', [], { shell: true }], ['true', [], { env: { PORT: 80 } }]]
    await inFunction(async (task) => {
      for (const given of wrongArguments) await expect(task.spawn(...(given as [string]))).rejects.toThrow(TypeError)
    })
  })

  it('starts a command at level uid without a home if it has no place for one', async () => {
    const { print } = await openCluster('uid')
    mockFs('mkdtempSync', /ephemeral-$/, failWith('EROFS'))
    expect(await print('echo "$HOME"')).toBe('/')
  })

  it('rejects an ephemeral command at level uid if it has no place for a home', async () => {
    const { run } = await openCluster('uid', { ephemeral: true })
    mockFs('mkdtempSync', /ephemeral-$/, failWith('EROFS'))
    expect((await run('true')).message).toMatch(/^ISOLATION_UNAVAILABLE: this machine has no place for the home/)
  })

  it('leaves no home at level uid if a program cannot start', async () => {
    const { print } = await openCluster('uid')
    const holders: string[] = []
    mockFs('mkdtempSync', /ephemeral-$/, (real) => holders[holders.push(String(real())) - 1])
    // The start checks the shell once more, after the home is there.
    mockFs('accessSync', /\/sh$/, (real) => (!holders.some(existsSync) ? real() : failWith('EACCES')()))
    await expect(print('true')).rejects.toThrow('EACCES')
    expect(holders.map((path) => existsSync(path))).toEqual([false])
  })
})

it("kills what a function's programs have left at level uid, after the last", requires('root', 'setpriv'), async () => {
  const { print } = await openCluster('uid', {})
  const pid = await print('setsid sleep 600 >/dev/null 2>&1 & echo $!')
  await until('the end of the process', () => !existsSync(`/proc/${pid}/exe`))
  expect(pid).toMatch(/^\d+$/)
})

it('gives an ephemeral task without isolation a temporary home', requires('POSIX'), async () => {
  const result = join(tempDir(), 'home')
  const worker = await startExecutor(tempDir(), { ephemeral: true })
  const command = ['sh', '-c', `touch a && [ "$PWD" = "$HOME" ] && printf %s "$HOME" >${result}`]
  await worker.apply(secret(Buffer.from('a-long-password')), wireTask('job', command))
  expect(await worker.endOf('job')).toMatchObject({ state: 'complete' })
  expect(existsSync(dirname(readFileSync(result, 'utf8')))).toBe(false)
})

it('refuses an option ephemeral that is no boolean', async () => {
  const options = { directory: tempDir(), managers: ['127.0.0.1:1'], ephemeral: 'no' as unknown as boolean }
  await expect(openNode(options)).rejects.toThrow('ephemeral must be true or false')
})
