import { execFileSync, spawn } from 'node:child_process'
import { once } from 'node:events'
import { symlinkSync, writeFileSync } from 'node:fs'
import { connect } from 'node:net'
import { join, resolve } from 'node:path'
import { generateUnlockKey } from 'leastwise/tokens/node'
import { expect, it, onTestFinished } from 'vitest'
import { blocks } from '../../docs/blocks.ts'
import { filesOf } from '../../support/build-program.ts'
import { filesBelow } from '../../support/files-below.ts'
import { tempDir } from '../../support/temp-dir.ts'
import { freePort } from '../support/free-port.ts'
import { startServer } from '../support/image-servers.ts'
import { describePeer, needs, program } from '../support/needs.ts'
import { payloadOf, startRecorder } from '../support/recorder.ts'
import { BUILD_LIMIT_MS, installPackages } from '../support/user-project.ts'
import { startTinyproxy } from '../support/web-proxies.ts'

const FILES = filesOf('examples/queue')
const PAGE = blocks(FILES.get('README.md')!)
const [FIRST_COMMANDS, RETRIED, LATER_COMMANDS, TAKEN_OVER] = PAGE.filter(({ language }) => language === 'text').map(
  ({ text }) => text,
) as [string, string, string, string]
/** Moves the clock of a process a year ahead at a line of input. */
const AGEING = `--import=data:text/javascript,const { now } = Date; process.stdin.once('data', () => (Date.now = () => now() + 3e10)).unref()`
const PATIENT = { timeout: 90_000 }

/** The words of one of the README's commands, with the path of its program. */
function commandOf(name: 'nginx' | 'openssl' | 'redis-server'): [string, ...string[]] {
  const line = PAGE.flatMap(({ text }) => text.split('\n')).find((each) => each.startsWith(`${name} `))!
  const words = line.replace(/ &$/, '').split(' ').slice(1)
  return [program(name), ...words.map((word) => word.replaceAll("'", ''))]
}

/** Starts a program of the example, which ends with the test. */
function start(cwd: string, args: readonly string[], env: NodeJS.ProcessEnv) {
  const child = spawn(program('setpriv'), ['--pdeathsig=KILL', process.execPath, ...args], { cwd, env })
  const exited = once(child, 'close').then(([code]) => code as number | null)
  let output = ''
  for (const stream of [child.stdout, child.stderr]) stream.on('data', (chunk: Buffer) => (output += String(chunk)))
  onTestFinished(() => void child.kill('SIGKILL'))
  const prints = async (text: string): Promise<void> => await expect.poll(() => output, PATIENT).toContain(text)
  /** Types lines, and returns the response to the last one. */
  const type = async (lines: string): Promise<string> => {
    const count = output.split('\n').length + lines.split('\n').length
    child.stdin.write(`${lines}\n`)
    await expect.poll(() => output.split('\n'), PATIENT).toHaveLength(count)
    return output.split('\n').at(-2)!
  }
  const stop = async (): Promise<number | null> => (child.kill('SIGTERM') ? await exited : null)
  return { input: child.stdin, exited, prints, type, stop, output: () => output }
}

const PEERS = needs('nginx', 'redis-server', 'tinyproxy', 'openssl', 'setpriv')

describePeer('the example of a BullMQ queue, behind an nginx that terminates TLS', PEERS, () => {
  it('retries a job, refuses an evicted worker, and shows no secret', { timeout: 2 * BUILD_LIMIT_MS }, async () => {
    const project = tempDir()
    await installPackages(project, ['bullmq@6.9.14', 'ioredis@6.2.0', 'ws@8.23.4'])
    symlinkSync(
      resolve(import.meta.dirname, '../../../node_modules/leastwise'),
      join(project, 'node_modules/leastwise'),
    )
    const [redisPort, nginxPort, serverPort] = [await freePort(), await freePort(), await freePort()]
    const behindNginx = await startRecorder(`127.0.0.1:${serverPort}`)
    const beforeRedis = await startRecorder(`127.0.0.1:${redisPort}`)
    for (const [name, text] of FILES) {
      const here = text.replace('127.0.0.1:8080', behindNginx.host).replace(':8443 ssl', `:${nginxPort} ssl`)
      writeFileSync(join(project, name), here)
    }
    const [openssl, ...request] = commandOf('openssl')
    execFileSync(openssl, request, { cwd: project, stdio: 'ignore' })
    await using _redis = await startServer(redisPort, [...commandOf('redis-server'), '--port', `${redisPort}`], project)
    await using _nginx = await startServer(nginxPort, commandOf('nginx'), project)

    const REDIS_URL = `redis://${beforeRedis.host}`
    const settings = { REDIS_URL, PORT: `${serverPort}`, UNLOCK_KEY: generateUnlockKey() }
    let server = start(project, ['server.mjs'], settings)
    await server.prints('ready')
    async function startWorker(directory: string, JOIN_TOKEN: string, moreVariables: NodeJS.ProcessEnv = {}) {
      const env = { REDIS_URL, JOIN_TOKEN, ORIGIN: `https://127.0.0.1:${nginxPort}`, NODE_EXTRA_CA_CERTS: 'nginx.pem' }
      const worker = start(project, [AGEING, 'worker.mjs', directory], { ...env, ...moreVariables })
      await worker.prints(' in the zone ')
      return { ...worker, nodeId: /node (\w{25})/.exec(worker.output())![1]! }
    }

    const first = await startWorker('first', await server.type(FIRST_COMMANDS))
    await server.type('add charge 1')
    await first.prints(RETRIED)

    // The second worker starts after the first has exited, so the evicted one pulls the job.
    await server.type(LATER_COMMANDS.replace('NODE', first.nodeId))
    expect(await first.exited).toBe(0)
    expect(first.output().split(RETRIED)[1]).toBe('\njob 2 has failed: PEER_EVICTED\n')
    // It goes through a forward proxy, if this Node can do that.
    await using tinyproxy = await startTinyproxy(project, nginxPort, 'ada:secret')
    const beforeProxy = await startRecorder(`127.0.0.1:${tinyproxy.port}`)
    const proxy = { HTTPS_PROXY: `http://ada:secret@${beforeProxy.host}`, NODE_USE_ENV_PROXY: '1' }
    const second = await startWorker('second', await server.type('invite pay'), proxy)
    await second.prints(TAKEN_OVER)
    expect(beforeProxy.sent().length).toBeGreaterThan(0)
    expect(String(behindNginx.sent()[0])).toContain('user-agent: queue-worker')

    // The server stops in order while a worker is connected, and keeps its state.
    expect(await server.stop()).toBe(0)
    server = start(project, ['server.mjs'], settings)
    await server.prints('ready')
    await server.type('add charge\nadd payment-key')
    await second.prints('job 3 is done')
    await second.prints('job 4 has failed: JOB_NOT_ACTIVE')
    expect(await second.stop()).toBe(0)

    // A job outlasts an outage of the server, and leaves Redis when it is done.
    await server.type('add charge')
    await server.stop()
    const patient = await startWorker('second', '')
    await expect.poll(() => patient.output().split('job 5 has failed').length, PATIENT).toBeGreaterThan(3)
    server = start(project, ['server.mjs'], settings)
    await Promise.all([server.prints('ready'), patient.prints('job 5 is done')])
    await patient.stop()
    const [reply] = (await once(connect(redisPort, '127.0.0.1').end('EXISTS bull:jobs:4 bull:jobs:5\r\n'), 'data')) as [
      Buffer,
    ]
    expect(String(reply)).toBe(':1\r\n')

    const outsider = await startWorker('web', await server.type('invite web'))
    await server.type('add charge')
    await outsider.prints('job 6 has failed: SECRET_WRONG_ZONE')
    expect(await server.stop()).toBe(0)

    // An expired worker that cannot renew takes no more jobs.
    outsider.input.write('\n')
    await outsider.prints('the certificate has expired')
    expect(await outsider.exited).toBe(1)

    const tunnelled = Buffer.concat(behindNginx.sent().map(payloadOf)).toString('latin1')
    const inRedis = Buffer.concat(beforeRedis.sent()).toString('latin1')
    const onDisks = ['server', 'first', 'second'].flatMap((name) =>
      filesBelow(join(project, name)).map(({ bytes }) => bytes.toString('latin1')),
    )
    expect([tunnelled.includes('swarm-manager'), inRedis.includes('the bank is busy')]).toEqual([true, true])
    expect(/first-key|second-key|SWMTKN/.exec([tunnelled, inRedis, ...onDisks].join())?.[0]).toBeUndefined()
  })
})
