// Installs `examples/fleet` from the tarball, and drives its processes and its page.
import { execFile, spawn } from 'node:child_process'
import { once } from 'node:events'
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { Agent, fetch, type Response } from 'undici'
import { expect, onTestFinished } from 'vitest'
import { blocks } from '../../docs/blocks.ts'
import { freePort } from './free-port.ts'
import { type LoopbackServer, startServer } from './image-servers.ts'
import { program } from './needs.ts'
import { until } from './until.ts'
import { BUILD_LIMIT_MS, installProject, readPage } from './user-project.ts'

type Variables = Readonly<Record<string, string>>

export const waitFor = async (what: string, isDone: () => boolean | Promise<boolean>): Promise<unknown> =>
  await until(what, 180_000, async () => ((await isDone()) ? true : null))

/** The block of commands in the example's README that contains this text. */
export const readmeCommands = (part: string): string =>
  blocks(readPage('../examples/fleet/README.md')).find(
    ({ language, text }) => language === 'sh' && text.includes(part),
  )!.text

/** Follows the README up to `npm start`, builds the example, and returns its folder. */
export async function installFleet(project: string): Promise<string> {
  await installProject(project, [])
  const commands = readmeCommands('npm install').replace('npm start', 'npm run build')
  await promisify(execFile)('sh', ['-ec', commands], {
    cwd: project,
    env: {
      ...process.env,
      NODE_EXTRA_CA_CERTS: process.env['REGISTRY_CA_CERTS'],
      npm_config_audit: 'false',
      npm_config_prefer_offline: 'true',
      npm_config_update_notifier: 'false',
    },
    timeout: BUILD_LIMIT_MS,
  })
  return join(project, 'fleet')
}

export interface Program {
  readonly output: () => string
  /** How often the output contains this text. */
  readonly count: (text: string) => number
  readonly waitFor: (text: string, times?: number) => Promise<void>
  readonly exitCode: Promise<number | null>
  /** Signals the process group, as a terminal does. */
  readonly signal: (name: NodeJS.Signals) => void
}

/** Runs a shell command, which ends with the test. */
export function startCommand(command: string, cwd: string, variables: Variables = {}): Program {
  const env = { PATH: process.env['PATH'], npm_config_update_notifier: 'false', ...variables }
  const child = spawn('sh', ['-c', command], { cwd, env, detached: true, stdio: ['ignore', 'pipe', 'pipe'] })
  let output = ''
  let hasEnded = false
  for (const stream of [child.stdout, child.stderr]) stream.on('data', (chunk: Buffer) => (output += chunk.toString()))
  const exitCode = once(child, 'close').then(() => {
    hasEnded = true
    return child.exitCode
  })
  const count = (text: string): number => output.split(text).length - 1
  const signal = (name: NodeJS.Signals): void => void process.kill(-child.pid!, name)
  onTestFinished(async ({ task }) => {
    if (task.result?.state === 'fail') console.error(`${command}\n${output.slice(-1500)}`)
    if (child.exitCode === null && child.signalCode === null) signal('SIGKILL')
    await exitCode
  })
  return {
    output: () => output,
    count,
    waitFor: async (text, times = 1) => {
      await waitFor(`the output "${text}"`, () => hasEnded || count(text) >= times)
      expect(count(text), `"${text}" in\n${output}`).toBeGreaterThanOrEqual(times)
    },
    exitCode,
    signal,
  }
}

export async function startReplica(folder: string, port: number, variables: Variables): Promise<Program> {
  const replica = startCommand('exec node dist/server.mjs', folder, { ...variables, PORT: String(port) })
  await replica.waitFor('ready at')
  return replica
}

/** Starts nginx with the example's site. The directory must have the files of `createNginxCertificate`. */
export async function startSite(folder: string, directory: string, ports: readonly number[]): Promise<LoopbackServer> {
  const port = await freePort()
  const site = readFileSync(join(folder, 'nginx.conf'), 'utf8')
    .replace(/(?<=127\.0\.0\.1:)300(\d)/g, (_port, digit: string) => String(ports[Number(digit) - 1]))
    .replace('listen 443', `listen 127.0.0.1:${port}`)
    .replaceAll('/etc/ssl/private/fleet.example', 'nginx')
  const temporary = ['client_body', 'proxy', 'fastcgi', 'uwsgi', 'scgi'].map((name) => `${name}_temp_path ${name};`)
  writeFileSync(
    join(directory, 'nginx.conf'),
    `daemon off; master_process off; pid nginx.pid; events {} http { access_log off; ${temporary.join(' ')}\n${site} }`,
  )
  return await startServer(port, [program('nginx'), '-p', directory, '-c', 'nginx.conf', '-e', 'stderr'], directory)
}

export interface Administrator {
  /** Sends a form as the page does. `headers` replace those that say where the form comes from. */
  readonly post: (path: string, fields?: Variables, headers?: Variables) => Promise<Response>
  readonly page: (path?: string) => Promise<string>
  /** The text of a page, with single spaces. */
  readonly text: (path?: string) => Promise<string>
  readonly waitFor: (text: string) => Promise<unknown>
  /** Returns the install command. */
  readonly addMachine: (name: string, customer: string) => Promise<string>
  readonly removeMachine: (name: string) => Promise<void>
}

const unescapeHtml = (html: string): string =>
  html.replace(/&#(\d+);/g, (_entity, code: string) => String.fromCharCode(Number(code)))

/** Logs in without a browser. `ca` is the certificate of nginx. */
export async function logIn(origin: string, password: string, ca?: string): Promise<Administrator> {
  const dispatcher = new Agent({ connect: ca === undefined ? {} : { ca } })
  onTestFinished(async () => await dispatcher.destroy())
  const options = { dispatcher, redirect: 'manual' } as const
  let cookie = ''
  const post: Administrator['post'] = async (path, fields = {}, headers = { origin }) => {
    const body = new URLSearchParams(fields)
    return await fetch(origin + path, { ...options, method: 'POST', headers: { cookie, ...headers }, body })
  }
  const page = async (path = '/'): Promise<string> =>
    await (await fetch(origin + path, { ...options, headers: { cookie } })).text()
  const text = async (path?: string): Promise<string> =>
    unescapeHtml((await page(path)).replace(/<[^>]*>/g, ' ')).replace(/\s+/g, ' ')

  cookie = (await post('/login', { password })).headers.getSetCookie()[0]!.split(';')[0]!
  return {
    post,
    page,
    text,
    waitFor: async (wanted) => {
      await expect.poll(async () => await text(), { timeout: 180_000, interval: 500 }).toContain(wanted)
    },
    addMachine: async (name, customer) => {
      const answer = await (await post('/machines', { name, customer })).text()
      return unescapeHtml(/<pre>([^<]+)/.exec(answer)![1]!)
    },
    removeMachine: async (name) => {
      const [path] = /\/machines\/\w+\/remove/.exec(await page(`/?search=${name}`))!
      expect((await post(path)).status).toBe(303)
    },
  }
}
