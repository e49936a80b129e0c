// Runs the commands of examples/production and of the runbooks as their pages have them, with other ports.
import { execFile, spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs'
import { dirname, join, resolve } from 'node:path'
import { promisify } from 'node:util'
import { memoryStore, openIdentity } from 'leastwise/identity/node'
import { receiveSecrets } from 'leastwise/secrets/node'
import { expect, it, onTestFinished } from 'vitest'
import { ANONYMOUS, send, V1 } from '../../blocks/protocol/support.ts'
import { blocks } from '../../docs/blocks.ts'
import { filesOf } from '../../support/build-program.ts'
import { tempDir } from '../../support/temp-dir.ts'
import { freePort } from '../support/free-port.ts'
import { describePeer, needs, program } from '../support/needs.ts'
import { startPostgres } from '../support/postgres.ts'
import { BUILD_LIMIT_MS, readPage } from '../support/user-project.ts'

const FILES = filesOf('examples/production')
const [README, RUNBOOKS] = [FILES.get('README.md')!, FILES.get('runbooks.md')!]
const [PATIENT, SLOW] = [{ timeout: 90_000, interval: 250 }, { timeout: 2 * BUILD_LIMIT_MS }]

/** One of the code blocks after a heading. */
const step = (page: string, heading: string, at = 0): string => blocks(page.split(`# ${heading}\n`)[1]!)[at]!.text

async function openProject(settings: NodeJS.ProcessEnv = {}) {
  const [cwd, ports] = [tempDir(), [await freePort(), await freePort(), await freePort()]]
  const adapt = (text: string): string =>
    text.replaceAll(/\b844([123])\b/g, (_port, last) => String(ports[Number(last) - 1]))
  const write = (name: string, text: string): void => writeFileSync(join(cwd, name), adapt(text))
  for (const [name, text] of FILES) write(name, text)
  mkdirSync(join(cwd, 'node_modules'))
  for (const name of ['leastwise', 'jose', 'pg'])
    symlinkSync(resolve(import.meta.dirname, '../../../node_modules', name), join(cwd, 'node_modules', name))
  const folders = [process.execPath, program('haproxy'), program('initdb')].map((path) => dirname(path))
  const env: NodeJS.ProcessEnv = { PATH: [...folders, process.env['PATH']].join(':'), ...settings }

  const run = async (script: string, more: NodeJS.ProcessEnv = {}): Promise<string> => {
    const options = { cwd, env: { ...env, ...more }, timeout: PATIENT.timeout }
    return (
      await promisify(execFile)('bash', ['--norc', '-euo', 'pipefail', '-c', adapt(script)], options)
    ).stdout.trim()
  }
  /** Starts a line that ends with `&`. Returns the function that stops it. */
  const start = async (line: string): Promise<() => Promise<unknown>> => {
    const words = adapt(line).split(' ').slice(0, -1)
    const child = spawn(program('setpriv'), ['--pdeathsig=KILL', 'env', ...words], { cwd, env })
    const exited = once(child, 'close').then(([code]: unknown[]) => code)
    let output = ''
    for (const stream of [child.stdout, child.stderr]) stream.on('data', (chunk: Buffer) => (output += String(chunk)))
    const stop = async (): Promise<unknown> => {
      child.kill('SIGTERM')
      return await exited
    }
    onTestFinished(async () => {
      await stop()
    }, PATIENT.timeout)
    if (words.includes('node')) await expect.poll(() => output, PATIENT).toMatch(/^(ready|this is the node)/m)
    return stop
  }
  const follow = async (script: string) => {
    const stops = []
    for (const line of script.split('\n'))
      if (line.endsWith('&')) stops.push(await start(line))
      else env['CLUSTER_ID'] = await run(`${line}; echo "$CLUSTER_ID"`)
    return stops
  }
  const operator = async <Result>(words: string): Promise<Result> =>
    JSON.parse((await run(`node operator.mjs ${words}`)) || 'null') as Result
  return { run, follow, write, operator, url: adapt('https://127.0.0.1:8443') }
}
type Project = Awaited<ReturnType<typeof openProject>>

async function runTask({ follow, run }: Project): Promise<void> {
  const [stopWorker] = await follow(step(README, 'Run a task'))
  await run(step(README, 'Run a task', 1))
  const [query, shown] = step(README, 'Run a task', 2).slice(2).split('\n')
  await expect.poll(async () => await run(query!), PATIENT).toBe(shown)
  expect(await stopWorker!()).toBe(0)
}

/** A worker whose tasks run until they are stopped. `askAsThief` uses a copy of its key. */
async function joinWorker(url: string, token: string) {
  const ignore = (): void => undefined
  const identity = await openIdentity({ store: memoryStore(), url, token, onRenewalFailed: ignore })
  const [stopping, directories] = [new AbortController(), [] as string[]]
  const ended = receiveSecrets({
    ...{ identity, signal: stopping.signal, onError: ignore },
    run: async ({ directory, signal }) => {
      directories.push(directory)
      await once(signal, 'abort')
    },
  })
  onTestFinished(async () => {
    stopping.abort()
    await ended
    await identity.close()
  })
  const { cert, key } = identity.tls()
  return {
    ...{ identity, ended, nodeId: identity.nodeId },
    values: () => directories.map((directory) => readFileSync(join(directory, 'key'), 'utf8')),
    askAsThief: async () => await send(`${url}${V1}secrets`, { ...ANONYMOUS, cert, key }),
  }
}

/** Changes the unlock key, and tries all former keys. `servers` are the lines that start the servers. */
async function changeUnlockKey({ run }: Project, servers: readonly string[], formerKeys: string[]): Promise<void> {
  formerKeys.push(await run(`cat "\${UNLOCK_KEY_FILE:-unlock-key}"`))
  const further = servers.length > 1 ? /`(SERVER=second FORMER.*?)`/.exec(README)![1]! : ''
  const output = await run(`${step(README, 'Change the unlock key')}\n${further}\necho "$FORMER"`)
  const files = (await run(`ls ${dirname(output.split('\n').at(-1)!)}/former-key*`)).split('\n')
  const [check, shown] = step(README, 'Change the unlock key', 1).slice(2, -1).split('\n') as [string, string]
  const kept = []
  for (const FORMER of files) {
    await expect(run(check, { FORMER })).rejects.toThrow(shown)
    kept.push(await run(`cat ${FORMER}`))
  }
  expect(kept.sort()).toEqual(formerKeys.toSorted())
}

/** Replaces the root, while the worker of the README runs, and another one is off. */
async function replaceRoot({ follow, operator, run, url }: Project): Promise<void> {
  const runStep = async (at: number): Promise<string> => await run(step(RUNBOOKS, 'A leaked root key', at))
  const { token } = await operator<{ token: string }>('invite pay 2')
  const absent = await openIdentity({ store: memoryStore(), url, token })
  const { cert, key } = absent.tls()
  await absent.close()
  // A worker fetches the eviction list at its start, so a restart saves the wait for its next poll.
  const startWorker = async () => (await follow(step(README, 'Run a task').split('\n')[1]!))[0]!
  await runStep(0)
  await expect(openIdentity({ store: memoryStore(), url, token })).rejects.toThrowCode('TOKEN_REVOKED')
  let stopWorker = await startWorker()
  await expect.poll(async () => await runStep(1), PATIENT).toBe(absent.nodeId)
  expect(await runStep(2)).toBe('false')
  await stopWorker()
  await run(step(RUNBOOKS, 'A stolen machine'), { NODE: absent.nodeId })
  await expect.poll(async () => await runStep(2), PATIENT).toBe('true')
  await expect(runStep(3), 'the worker still trusts both roots').rejects.toHaveProperty(
    'stdout',
    expect.stringContaining('differ'),
  )
  stopWorker = await startWorker()
  await expect.poll(async () => await runStep(3), PATIENT).toBe('')
  await stopWorker()
  expect((await send(`${url}${V1}secrets`, { ...ANONYMOUS, cert, key }))[0]).toBe(403)
}

const PEERS = needs('initdb', 'pgbouncer', 'psql', 'haproxy', 'jq', 'curl', 'setpriv')
const EVICTED = [403, expect.stringContaining('_EVICTED') as string]

describePeer('the production example of the blocks', PEERS, () => {
  it('runs a task on a directory, and takes commands with and without its server', SLOW, async () => {
    const project = await openProject()
    const [stop] = await project.follow(step(README, 'One server on a directory'))
    await runTask(project)
    await expect(project.operator('remove other')).rejects.toThrow('SECRET_UNKNOWN')
    expect(await project.run('stat -c %a unlock-key log state/first/operator.sock')).toBe('600\n700\n700')
    expect(await stop!()).toBe(0)
    expect(await project.operator('secrets')).toMatchObject([{ name: 'card' }])
    project.write('torn', '{}\n{"event":"node-rem')
    await expect(project.run(`node repair.mjs ${Date.now()} torn`)).rejects.toThrow('line 2 of torn')
  })

  it('has recipes that derive a key, and admit a JWT once', SLOW, async () => {
    const { write, run } = await openProject()
    const recipes = blocks(readPage('../examples/recipes/ci-jwt.md') + readPage('guides/unlock-key.md'))
    for (const { flags, text } of recipes)
      if (flags[0] === 'accept-jwts.mjs' || flags[0] === 'unlock-key.mjs') write(flags[0], text)
    write('recipes.mjs', readFileSync(join(import.meta.dirname, '../support/production-recipes.mjs'), 'utf8'))
    expect(await run('node recipes.mjs')).toBe('the recipes work')
  })

  it.each(['a directory', 'PostgreSQL'])('changes its unlock key and its root twice, on %s', SLOW, async (storage) => {
    const postgres = storage === 'PostgreSQL' ? await startPostgres() : null
    if (postgres !== null) onTestFinished(postgres.close)
    const project = await openProject(
      postgres === null
        ? { UNLOCK_KEY_FILE: join(tempDir(), 'key') }
        : { DATABASE_URL: (await postgres.createDatabase()).url },
    )
    const setup =
      postgres === null ? step(README, 'One server on a directory') : step(README, 'Two servers on PostgreSQL', 1)
    const starts = setup.split('\n').slice(1)
    const formerKeys: string[] = []
    let stops = await project.follow(setup)
    await runTask(project)
    while (formerKeys.length < 2) {
      for (const stop of stops) await stop()
      await changeUnlockKey(project, starts, formerKeys)
      stops = await project.follow(starts.join('\n'))
      await replaceRoot(project)
    }
    expect(await project.operator('secrets')).toMatchObject([{ name: 'card' }])
  })

  it('follows the runbooks for a theft, a leak and a restore twice, on PostgreSQL behind HAProxy', SLOW, async () => {
    const postgres = await startPostgres()
    onTestFinished(postgres.close)
    const project = await openProject({ DATABASE_URL: (await postgres.createDatabase()).url })
    const { follow, operator, run, url, write } = project
    const lines = step(README, 'Two servers on PostgreSQL', 1).split('\n')
    const [stopFirst, stopSecond] = await follow(lines.join('\n'))
    await runTask(project)
    const leaked = await operator<{ id: string; token: string }>('invite pay 9')
    const join = async () => await joinWorker(url, leaked.token)
    const [honest, stolen, demoted] = [await join(), await join(), await join()]
    await run('printf other-key-1111 | node operator.mjs put unused pay')
    await operator(`role ${demoted.nodeId} manager`)
    for (const { nodeId, values } of [honest, stolen]) {
      await operator(`run on-${nodeId} ${nodeId} card`)
      await expect.poll(values, PATIENT).toEqual(['first-key-4242'])
    }
    // The noted time is in whole seconds, and must be after these changes.
    await run(`sleep 1; ${step(RUNBOOKS, 'A restore')}`)

    expect(await run(step(RUNBOOKS, 'A stolen machine'), { NODE: stolen.nodeId })).toMatch(/\}\ncard$/)
    expect(await stolen.ended).toBe('evicted')
    expect(await run(step(RUNBOOKS, 'A stolen machine'), { NODE: stolen.nodeId })).toMatch(/\}\ncard$/)
    const [put, receipts] = step(RUNBOOKS, 'A stolen machine', 1).split(/\n(?! )/) as [string, string]
    for (const value of ['interim-key-3333', 'second-key-5555']) {
      write('new-value', value)
      await run(put)
      const version = await run(
        `jq -s 'map(select(.operation == "secret/update").targets[0].version) | max' log/*.jsonl`,
      )
      const receipt = `["${honest.nodeId}",[{"name":"card","version":${version}}]]`
      await expect.poll(async () => await run(receipts), PATIENT).toContain(receipt)
      expect(honest.values()).toEqual([value])
    }

    const intruder = await join()
    const idsOf = async (at: number) =>
      new Set((await run(step(RUNBOOKS, 'A leaked token', at), { TOKEN_ID: leaked.id })).match(/\w{25}/g))
    for (let round = 0; round < 2; round += 1) {
      expect(await idsOf(0)).toEqual(new Set([honest, stolen, demoted, intruder].map(({ nodeId }) => nodeId)))
      expect(await idsOf(1)).toEqual(new Set([honest, demoted, intruder].map(({ nodeId }) => nodeId)))
    }
    await operator(`role ${demoted.nodeId} worker`)
    // The second server takes over, and the operator's program opens the store beside it.
    expect(await stopFirst!()).toBe(0)
    await expect(join()).rejects.toThrowCode('TOKEN_REVOKED')
    await operator(`evict ${intruder.nodeId}`)
    expect(await intruder.ended).toBe('evicted')

    expect(await stopSecond!()).toBe(0)
    const [restore, repair] = step(RUNBOOKS, 'A restore', 1).split('\n') as [string, string]
    await run(restore)
    expect(await run('node operator.mjs nodes'), 'the start repeats the eviction').not.toContain(stolen.nodeId)
    expect(await run(repair)).toBe('evicted nodes: 3; all join tokens are revoked')
    // The second restore follows a change of the unlock key.
    await changeUnlockKey(project, lines.slice(1, 3), [])
    await run(restore)
    const FORMER_UNLOCK_KEY_FILE = await run('ls former-key*')
    expect(await run(repair, { FORMER_UNLOCK_KEY_FILE })).toBe('evicted nodes: 3; all join tokens are revoked')
    await expect(run('node operator.mjs nodes', { UNLOCK_KEY_FILE: FORMER_UNLOCK_KEY_FILE })).rejects.toThrow(
      'WRONG_KEY',
    )
    const lost = (await run(step(RUNBOOKS, 'A restore', 2))).split('\n').map((line): unknown => JSON.parse(line))
    expect(lost).toMatchObject([
      ['secret/update', { name: 'card' }],
      ['secret/update', { name: 'card' }],
    ])
    await run(put)
    await follow(lines.slice(1, 3).join('\n'))
    write('root.pem', honest.identity.trustBundle)
    const probe = /curl [^{]+/.exec(step(readPage('operations/monitor.md'), 'Readiness'))![0]
    await expect.poll(async () => await run(probe), PATIENT).toBe('{}')
    for (const { askAsThief } of [stolen, intruder, demoted]) expect(await askAsThief()).toEqual(EVICTED)
    await expect(join()).rejects.toThrowCode('TOKEN_REVOKED')
    await operator(`run later ${honest.nodeId} card`)
    await expect.poll(honest.values, PATIENT).toEqual(['second-key-5555', 'second-key-5555'])
    expect(await run('cat log/* backup.sql')).not.toMatch(/-key-\d|SWMTKN|SWMKEY|PRIVATE KEY/)
  })
})
