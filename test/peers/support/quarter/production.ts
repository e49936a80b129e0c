// The production example on a directory, by its README and its runbooks.
import { once } from 'node:events'
import { copyFileSync, readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { type IncomingMessage, request } from 'node:http'
import { join } from 'node:path'
import { json } from 'node:stream/consumers'
import { expect } from 'vitest'
import { freePort } from '../free-port.ts'
import { copyExample, editFile, takeLifetimeFromVariable } from './copy-example.ts'
import type { Deployment, Machine } from './schedule.ts'
import type { Process, Site } from './site.ts'

export function installProduction(project: string): void {
  copyExample(project, 'production')
  takeLifetimeFromVariable(join(project, 'production/state.mjs'))
  // The exit code of a task shows the value that it has read.
  editFile(
    join(project, 'production/worker.mjs'),
    'test -s "$LEASTWISE_SECRETS_DIR/key"',
    'exit $(cat "$LEASTWISE_SECRETS_DIR/key")',
  )
}

/** Sends what `operator.mjs` sends, without a process for each command. */
async function askServer<Result>(site: Site, line: string, input = ''): Promise<Result> {
  const socketPath = site.pathOf('server', 'state/first/operator.sock')
  const sent = request({ socketPath, method: 'POST', agent: false })
  sent.end(JSON.stringify({ words: line.split(' '), input: btoa(input) }))
  const [response] = (await once(sent, 'response')) as [IncomingMessage]
  const { result, error } = (await json(response)) as { readonly result: Result; readonly error?: unknown }
  expect(error).toBeUndefined()
  return result
}

function copyStates(from: string, to: string): void {
  for (const name of readdirSync(from).filter((each) => each.endsWith('.state')))
    copyFileSync(join(from, name), join(to, name))
}

export async function deployProduction(site: Site, project: string): Promise<Deployment> {
  const script = (name: string): string => join(project, 'production', `${name}.mjs`)
  const port = String(await freePort())
  const clusterId = await site.run('server', [script('init')])
  Object.assign(site.env, { PORT: port, SERVER_URL: `https://127.0.0.1:${port}`, CLUSTER_ID: clusterId })
  const nodeIds = new Map<Machine, string>()
  let server: Process
  let taskCount = 0
  let backupTime = 0

  async function startServer(): Promise<void> {
    server = site.start('server', [script('server')])
    await server.waitFor(/^ready/m)
  }
  const restart = (machine: Machine): Process => site.start(machine, [script('worker'), 'state'])

  function exitCodeOf(taskId: string): number | false {
    const lines = readFileSync(site.pathOf('server', 'log/first.jsonl'), 'utf8').split('\n')
    const line = lines.find((each) => each.includes('"task-ended"') && each.includes(`"${taskId}"`))
    return line !== undefined && (JSON.parse(line) as { readonly exitCode: number }).exitCode
  }

  await startServer()
  return {
    stopServer: async () => await server.stop(),
    restart,
    join: async (machine) => {
      const { token } = await askServer<{ readonly token: string }>(site, 'invite pay 1')
      writeFileSync(site.pathOf(machine, 'token'), token)
      const worker = restart(machine)
      await worker.waitFor(/this is the node \w+\n/)
      nodeIds.set(machine, /(?<=this is the node )\w+/.exec(worker.output())![0])
      return worker
    },
    remove: async (machine) => await askServer(site, `evict ${nodeIds.get(machine)}`),
    expectWork: async (machine) => {
      taskCount += 1
      const taskId = `task-${taskCount}`
      await askServer(site, 'put card pay', String(taskCount))
      await site.until(
        `the grant of ${taskId}`,
        async () => await askServer(site, `run ${taskId} ${nodeIds.get(machine)} card`),
      )
      expect(await site.until(`${taskId} on ${machine}`, () => exitCodeOf(taskId))).toBe(taskCount)
    },
    backUp: () => {
      backupTime = Date.now() + site.elapsedMs()
      copyStates(site.pathOf('server', 'state/first'), site.pathOf('backup'))
    },
    restore: async () => {
      copyStates(site.pathOf('backup'), site.pathOf('server', 'state/first'))
      await site.run('server', [script('repair'), String(Math.floor(backupTime)), 'log/first.jsonl'])
      await startServer()
    },
    rotateRoot: async () => {
      const readRoots = async () => await askServer<{ trustBundle: string; nextRoot: string | null }>(site, 'roots')
      const { trustBundle: formerRoot } = await readRoots()
      await askServer(site, 'rotate-root')
      await site.until('the end of the rotation', async () => (await readRoots()).nextRoot === null)
      expect((await readRoots()).trustBundle).not.toBe(formerRoot)
    },
  }
}
