import { type ChildProcess, spawn, spawnSync } from 'node:child_process'
import { createHash } from 'node:crypto'
import { once } from 'node:events'
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { START_MS } from './cfssl.ts'
import { freePort } from './free-port.ts'
import { program } from './needs.ts'
import type { Namespace } from './netns.ts'
import { until } from './until.ts'

/** A server on loopback that ends with the test. */
export interface LoopbackServer extends AsyncDisposable {
  readonly port: number
}

const HERE: Pick<Namespace, 'enter'> = { enter: (argv) => argv as [string, ...string[]] }

/** Whether a process has a listening socket, in whatever namespace it is. */
const isListening = (pid: number, port: number): boolean => {
  const local = `:${port.toString(16).toUpperCase().padStart(4, '0')} 00000000:0000 0A `
  return readFileSync(`/proc/${pid}/net/tcp`, 'utf8').includes(local)
}

/** A program that listens on a port, and ends with the test. */
export async function startServer(
  port: number,
  argv: readonly string[],
  cwd: string,
  { enter }: Pick<Namespace, 'enter'> = HERE,
): Promise<LoopbackServer> {
  // A killed test run takes its servers along.
  const [command, ...args] = enter([program('setpriv'), '--pdeathsig=KILL', ...argv])
  const child: ChildProcess = spawn(command, args, { cwd, stdio: 'ignore' })
  const ended = once(child, 'exit')
  await until(`${argv[0]} listens`, START_MS, () => {
    if (child.exitCode !== null) throw new Error(`${argv[0]} ended with ${child.exitCode}`)
    return isListening(child.pid!, port) ? true : null
  })
  return {
    port,
    [Symbol.asyncDispose]: async () => {
      child.kill('SIGKILL')
      await ended
    },
  }
}

/** A Notary server that keeps everything in memory. It holds the keys of timestamps, and of snapshots if it is asked to. */
export async function startNotaryServer(directory: string): Promise<LoopbackServer> {
  const port = await freePort()
  const config = join(directory, 'notary-server.json')
  writeFileSync(
    config,
    JSON.stringify({
      server: { http_addr: `127.0.0.1:${port}` },
      trust_service: { type: 'local' },
      storage: { backend: 'memory' },
      logging: { level: 'error' },
    }),
  )
  return await startServer(port, [program('notary-server'), '-config', config], directory)
}

/** A registry whose images lie in the directory, on loopback or on that of a namespace. */
export async function startRegistry(directory: string, namespace?: Namespace): Promise<LoopbackServer> {
  const port = await freePort()
  const config = join(directory, 'registry.json')
  // JSON is YAML as well.
  writeFileSync(
    config,
    JSON.stringify({
      version: '0.1',
      log: { level: 'error' },
      storage: { filesystem: { rootdirectory: join(directory, 'registry') }, delete: { enabled: true } },
      http: { addr: `127.0.0.1:${port}` },
    }),
  )
  return await startServer(port, [program('docker-registry'), 'serve', config], directory, namespace)
}

/** Runs Notary's client as one of its users, whose keys lie in a directory, and gives what it prints. */
export const notaryClient =
  ({ port }: LoopbackServer, directory: string) =>
  (...args: readonly string[]): string => {
    const done = spawnSync(program('notary'), ['-s', `http://127.0.0.1:${port}`, '-d', directory, ...args], {
      encoding: 'utf8',
      timeout: START_MS,
      input: 'yes\n', // for a new key of the root
      env: {
        ...{
          HOME: directory,
          NOTARY_ROOT_PASSPHRASE: 'a long passphrase',
          NOTARY_TARGETS_PASSPHRASE: 'a long passphrase',
        },
        ...{ NOTARY_SNAPSHOT_PASSPHRASE: 'a long passphrase', NOTARY_DELEGATION_PASSPHRASE: 'a long passphrase' },
      },
    })
    if (done.status !== 0) throw new Error(`notary ${args[0]}: ${done.stderr}`)
    return done.stdout
  }

/** What a registry names an image by. */
export interface PushedImage {
  readonly sha256: string
  /** Of its manifest. */
  readonly length: number
}

const sha256 = (bytes: Uint8Array): string => createHash('sha256').update(bytes).digest('hex')

/** Puts an image without any files into a registry; the text makes it differ from others. */
export async function pushImage(
  { port }: LoopbackServer,
  name: string,
  tag: string,
  text: string,
): Promise<PushedImage> {
  const base = `http://127.0.0.1:${port}/v2/${name}`
  const send = async (url: string, method: string, type: string, body: Uint8Array<ArrayBuffer>): Promise<Response> => {
    const answer = await fetch(url, { method, headers: { 'content-type': type }, body })
    if (!answer.ok) throw new Error(`registry answers ${answer.status}: ${await answer.text()}`)
    return answer
  }
  const config = Buffer.from(JSON.stringify({ architecture: 'amd64', os: 'linux', config: { Labels: { text } } }))
  const upload = await send(`${base}/blobs/uploads/`, 'POST', 'application/octet-stream', new Uint8Array(0))
  const place = new URL(upload.headers.get('location') ?? '', base)
  place.searchParams.set('digest', `sha256:${sha256(config)}`)
  await send(place.href, 'PUT', 'application/octet-stream', config)
  const type = 'application/vnd.oci.image.manifest.v1+json'
  const manifest = Buffer.from(
    JSON.stringify({
      schemaVersion: 2,
      mediaType: type,
      config: {
        mediaType: 'application/vnd.oci.image.config.v1+json',
        digest: `sha256:${sha256(config)}`,
        size: config.length,
      },
      layers: [],
    }),
  )
  await send(`${base}/manifests/${tag}`, 'PUT', type, manifest)
  return { sha256: sha256(manifest), length: manifest.length }
}
