import { once } from 'node:events'
import { existsSync, linkSync, readFileSync, statSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:net'
import { dirname, join } from 'node:path'
import type { AssignmentChange, ContainerSpec, Task } from 'leastwise/swarm'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { manualClock } from '../../../../test/support/manual-clock.ts'
import { requires } from '../../../../test/support/probes.ts'
import { tempDir } from '../../../../test/support/temp-dir.ts'
import { until } from '../../../../test/support/until.ts'
import type { ContainerOptions } from '../../../packages/agent/src/tasks/program-port.ts'
import { openTaskHistory } from '../../../packages/agent/src/tasks/task-history.ts'
import { containerTemplateAccess } from '../../../packages/contract/src/tasks/container-task.ts'
import { connectContainerEngine } from '../../../packages/runner/src/containers/container-runtime.ts'
import { openSecretsTmpfs } from '../../../packages/runner/src/mounts/mount.ts'
import { secret, startExecutor, task } from '../../cluster/support/executor-support.ts'
import { MockContainer, MockEngine, mockDigestOf } from '../../support/mock-engine.ts'

const NAME = 'registry.test/shop/app'
const DIGEST = mockDigestOf('first')
const VALUE = 'a-long-password'
const password = (value = VALUE, version = 1): AssignmentChange => secret(Buffer.from(value), version)
const removal = (id: string): AssignmentChange => ({ action: 'remove', item: { kind: 'task', id } })

function imageTask(id: string, container: Partial<ContainerSpec> = {}, more: Partial<Task> = {}): AssignmentChange {
  const { task: plain } = task(id, []).item as { readonly task: Task }
  const changed = { ...plain, ...more, container: { ...plain.container, image: `${NAME}:1`, ...container } }
  return { action: 'update', item: { kind: 'task', task: changed } }
}

async function startWorker(options: Partial<ContainerOptions> = {}, more: Parameters<typeof startExecutor>[1] = {}) {
  const engine = await MockEngine.start()
  engine.registry.set(`${NAME}:1`, DIGEST)
  const clock = manualClock()
  const warnings: string[] = []
  const outer = openSecretsTmpfs(`test-${process.pid}`)
  const open = await connectContainerEngine(
    { socket: engine.socket, ...options },
    { announce: (event) => warnings.push(JSON.stringify(event)), clock, signal: new AbortController().signal },
  )
  const containers = await open('node', outer)
  onTestFinished(async () => {
    containers.close()
    await outer.remove()
  })
  const worker = await startExecutor(tempDir(), { mount: containers.mount, containers, clock, ...more })
  const run = async (change: AssignmentChange, id = 't') => {
    await worker.apply(password(), change)
    await worker.saw('task-started', id)
    return await engine.containerOf(id)
  }
  const refusalOf = async (change: AssignmentChange): Promise<string> => {
    await worker.apply(password(), change)
    const { state, error } = await worker.endOf('t')
    expect([state, engine.containers.size, await containers.mount.list()]).toEqual(['rejected', 0, []])
    return error
  }
  /** Moves the clock in steps of a second until the condition holds. */
  const tickUntil = async (what: string, holds: () => boolean): Promise<void> => {
    await until(what, async () => {
      if (!holds()) await clock.advance(1000)
      return holds()
    })
  }
  return { ...worker, engine, clock, warnings, run, refusalOf, tickUntil }
}

describe('container tasks', requires('tmpfs'), () => {
  it('a container starts from the image digest, with its secrets mounted read-only from a directory that other users cannot access', async () => {
    const { run, engine, endOf } = await startWorker()
    const container = await run(imageTask('t', { command: ['serve'], args: ['--fast'], env: ['A=b'] }))
    expect(container.config).toMatchObject({
      Image: `${NAME}@${DIGEST}`,
      Cmd: ['serve', '--fast'],
      Env: expect.arrayContaining(['A=b', 'LEASTWISE_SECRETS_DIR=/run/secrets/..data/.']) as unknown,
      HostConfig: { Mounts: [{ Type: 'bind', Target: '/run/secrets', ReadOnly: true }] },
    })
    const file = join(container.secrets, 'db')
    expect(readFileSync(file, 'utf8')).toBe(VALUE)
    const modes = [file, container.secrets, dirname(container.secrets)].map((path) => statSync(path).mode & 0o777)
    expect(modes).toEqual([0o444, 0o555, 0o700])
    container.exit(3)
    expect(await endOf('t')).toMatchObject({ state: 'failed', exitCode: 3, error: 'exit code 3' })
    expect([existsSync(container.secrets), engine.containers.size]).toEqual([false, 0])
    expect(engine.requests.at(-1)).toMatch(/^DELETE .*\?force=1&v=1/)
  })

  it('a container gets its JWT as a file in the secrets directory, and the JWT is renewed after five minutes', async () => {
    const { run, worker, clock } = await startWorker()
    const issued: string[] = []
    worker.onSession?.(
      () => Promise.resolve(null),
      () => {
        const credential = `head.${Buffer.from('{"aud":"vault"}').toString('base64url')}.${issued.length}`
        issued.push(credential)
        return Promise.resolve({ credential, keyId: 'k' })
      },
    )
    const labels = { 'leastwise.identity': JSON.stringify({ identity: { jwt: { 'a.jwt': 'vault' } }, keyId: 'k' }) }
    const file = join((await run(imageTask('t', { labels }))).secrets, 'a.jwt')
    expect([readFileSync(file, 'utf8')]).toEqual(issued)
    await clock.advance(300_000)
    await until('the next JWT', () => readFileSync(file, 'utf8') === issued[1])
  })

  it("a container's secret file has the mode that the task requests", async () => {
    const { run } = await startWorker()
    const secrets = [{ secretId: 's1', secretName: 'db', target: 'db', uid: '', gid: '', mode: 0o600 }]
    expect(statSync(join((await run(imageTask('t', { secrets }))).secrets, 'db')).mode & 0o777).toBe(0o600)
  })

  it("a template's file is no more readable than the secrets in it", async () => {
    const { run } = await startWorker()
    const file = { secretId: 's1', secretName: 'db', uid: '', gid: '', mode: 0o400 }
    const secrets = [
      { ...file, target: 'open' },
      { ...file, target: 'key', isModeGiven: true },
      { ...file, target: 'group', mode: 0o660 },
    ]
    const templateOf = (...names: readonly string[]) => names.map((name) => ({ file: name, as: 'none' }))
    const templates = { a: templateOf('open'), b: templateOf('open', 'group'), c: templateOf('group', 'key') }
    const container = await run(
      imageTask('t', { secrets, labels: { 'leastwise.templates': JSON.stringify(templates) } }),
    )
    const modes = ['open', 'key', 'a', 'b', 'c'].map((name) => statSync(join(container.secrets, name)).mode & 0o777)
    expect(modes).toEqual([0o444, 0o400, 0o444, 0o440, 0o400])
  })

  it.each([
    [
      { uid: 7, gid: 8, mode: 0o440 },
      { uid: 7, gid: 8, mode: 0o440 },
    ],
    [
      { uid: 9, gid: 8, mode: 0o440 },
      { uid: null, gid: 8, mode: 0o440 },
    ],
    [
      { uid: 7, gid: 9, mode: 0o440 },
      { uid: 7, gid: null, mode: 0o400 },
    ],
    [
      { uid: 9, gid: 9, mode: 0o444 },
      { uid: 7, gid: 8, mode: 0o440 },
    ],
  ])('a template with a secret of 7:8 and the mode 0440, and a secret with %j, gets %j', (second, access) => {
    expect(containerTemplateAccess([{ uid: 7, gid: 8, mode: 0o440 }, second])).toEqual(access)
  })

  it.each([
    [15, 'failed', null, 'the container engine has stopped its container'],
    [1, 'complete', 0, ''],
  ])('a job that exits with 0 after the engine has sent the signal %i is %s', async (sent, state, exitCode, error) => {
    const { run, endOf } = await startWorker()
    const container = await run(imageTask('t', { stopGraceMs: 2500 }))
    container.reportSignal(sent)
    container.exit(0)
    expect(await endOf('t')).toMatchObject({ state, exitCode, error })
    expect(container.config['StopTimeout']).toBe(3)
  })

  it.each([
    [{ oldest: 12, newest: 41 }, 41],
    [{ oldest: 44, newest: 60 }, 52],
    [{ oldest: 55, newest: 70 }, 55],
  ])(
    'an engine that is replaced by one with the API versions %j gets requests of version 1.%i',
    async (versions, used) => {
      const { run, engine } = await startWorker()
      engine.versions = versions
      await run(imageTask('t'))
      expect(engine.lastVersion).toBe(used)
    },
  )

  it("the option init: false leaves out the engine's init", async () => {
    const configs = []
    for (const options of [{}, { init: false }])
      configs.push((await (await startWorker(options)).run(imageTask('t'))).config)
    expect(configs.map(({ HostConfig }) => HostConfig?.['Init'])).toEqual([true, false])
  })

  it('an image is pulled with the port that its name has, and with the tokens of its login', async () => {
    const registryAuth = join(tempDir(), 'config.json')
    writeFileSync(registryAuth, '{"auths":{"registry.test:443":{"identitytoken":"refresh"}}}', { mode: 0o600 })
    const { run, engine } = await startWorker({ registryAuth })
    engine.registry.set('registry.test:443/app:1', DIGEST)
    await run(imageTask('t', { image: 'registry.test:443/app:1' }))
    expect(engine.pulls).toMatchObject([{ image: 'registry.test:443/app:1', login: { identitytoken: 'refresh' } }])
  })

  it('a running worker removes the containers of a neighbour that was killed, and no others', async () => {
    const { engine, clock } = await startWorker()
    const root = tempDir()
    const neighbour = createServer()
    await once(neighbour.listen(join(root, '.living')), 'listening')
    onTestFinished(() => void neighbour.close())
    const killed = createServer()
    await once(killed.listen(join(root, 'socket')), 'listening')
    linkSync(join(root, 'socket'), join(root, '.killed'))
    await once(killed.close(), 'close')
    for (const run of ['living', 'unseen', 'killed']) {
      const Labels = { 'leastwise.run': run, 'leastwise.root': root, 'leastwise.task': 't' }
      engine.containers.set(`leastwise-t-${run}`, new MockContainer({ Labels }))
    }
    await clock.advance(30_000)
    await until('the removal', () => engine.containers.size < 3)
    expect([...engine.containers.keys()]).toEqual(['leastwise-t-living', 'leastwise-t-unseen'])
  })

  it('the worker sends no secret value to the container engine, and disables container logs, health checks and core dumps', async () => {
    const { run, engine } = await startWorker()
    const labels = { 'leastwise.templates': JSON.stringify({ 'a.conf': ['pw=', { file: 'db', as: 'none' }] }) }
    const container = await run(imageTask('t', { labels }))
    expect(readFileSync(join(container.secrets, 'a.conf'), 'utf8')).toBe(`pw=${VALUE}`)
    expect(engine.requests.join()).not.toContain(VALUE)
    expect(container.config).toMatchObject({
      Healthcheck: { Test: ['NONE'] },
      HostConfig: { LogConfig: { Type: 'none' }, Ulimits: [{ Name: 'core', Soft: 0, Hard: 0 }] },
    })
  })

  it('a container task is rejected if the task puts a secret in an environment variable', async () => {
    const { refusalOf, engine } = await startWorker()
    const labels = { 'leastwise.env': JSON.stringify({ PW: [{ file: 'db', as: 'none' }] }) }
    expect(await refusalOf(imageTask('t', { labels }))).toMatch(/^TASK_INVALID: .*writes variables to its disk/)
    expect(engine.pulls).toEqual([])
  })

  it.each<[string, Partial<ContainerSpec>, Partial<Task>]>([
    ['mounts', { unsupported: ['mounts'] }, {}],
    ['privileges', { unsupported: ['privileges'] }, {}],
    ['user', { user: '0' }, {}],
    ['networks', {}, { networks: [{ id: 'host', name: 'host', driver: 'host' }] }],
    ['no valid name', { image: '../../containers/other/kill?signal=9&' }, {}],
  ])('a worker rejects a container task with a forbidden or invalid setting: %s', async (reason, container, more) => {
    const { refusalOf, engine } = await startWorker()
    expect(await refusalOf(imageTask('t', container, more))).toMatch(new RegExp(`^TASK_INVALID: .*${reason}`))
    expect(engine.requests.filter((request) => !/^GET \/containers\/(?:\w{64}\/)?json/.test(request))).toEqual([])
  })

  it("only the worker, not the manager, sets a container's labels, network and ports", async () => {
    const ports = ['db=127.0.0.1:3307:3306', 'db=[::1]:3307:3306', 'dns=53:53/udp']
    const { run } = await startWorker({ network: 'inner', ports })
    const labels = { 'leastwise.node': 'another', 'traefik.enable': 'true' }
    const { config } = await run(
      imageTask('t', { labels, env: ['LEASTWISE_NODE_ID=another'] }, { serviceName: 'db', slot: 1 }),
    )
    expect(JSON.stringify(config)).not.toMatch(/another|traefik|udp/)
    expect(config.HostConfig).toMatchObject({ NetworkMode: 'inner', SecurityOpt: ['no-new-privileges'] })
    expect(config.HostConfig?.['PortBindings']).toEqual({
      '3306/tcp': ['127.0.0.1', '::1'].map((HostIp) => ({ HostIp, HostPort: '3307' })),
    })
  })

  it('the copies of a service get its host name and its ports, and a single task of that service runs beside them', async () => {
    const { run } = await startWorker({ network: 'inner', ports: ['db=3306:3306'] })
    const endpointsOf = async (id: string, serviceName: string, slot: number) => {
      const { config } = await run(imageTask(id, {}, { serviceName, slot }), id)
      return [config['NetworkingConfig'], Object.keys(config['ExposedPorts'] as object)]
    }
    const named = (name: string) => ({ EndpointsConfig: { inner: { Aliases: [name] } } })
    expect(await endpointsOf('copy', 'db', 1)).toEqual([named('db'), ['3306/tcp']])
    expect(await endpointsOf('dump', 'db', 0)).toEqual([undefined, []])
    expect(await endpointsOf('other', 'web', 1)).toEqual([named('web'), []])
  })

  it.each(['bridge', 'host', 'none', undefined])('a copy gets no host name on the network %s', async (network) => {
    const { run } = await startWorker(network === undefined ? {} : { network })
    expect((await run(imageTask('t', {}, { serviceName: 'db', slot: 1 }))).config).not.toHaveProperty(
      'NetworkingConfig',
    )
  })

  it.each(['api.example.com', 'DB'])('a manager cannot give a container the host name %s', async (serviceName) => {
    const { run } = await startWorker({ network: 'inner' })
    expect((await run(imageTask('t', {}, { serviceName, slot: 1 }))).config).not.toHaveProperty('NetworkingConfig')
  })

  it('a single task gets no ports of its service, even before the first copy', async () => {
    const { run } = await startWorker({ network: 'inner', ports: ['web=80:80'] })
    const { config } = await run(imageTask('t', {}, { serviceName: 'web', slot: 0 }))
    expect([config['NetworkingConfig'], config['ExposedPorts']]).toEqual([undefined, {}])
  })

  it('an image that is signed for another purpose gets neither the host name nor the ports of a service', async () => {
    const admitted = {
      image: `${NAME}:1`,
      isImageOfService: async () => await Promise.resolve(false),
      nameWithoutService: async () => await Promise.resolve('other'),
      checkStart: vi.fn<() => Promise<void>>().mockResolvedValue(),
      checkRenewal: vi.fn<() => Promise<void>>().mockResolvedValue(),
    }
    const admission = async () => await Promise.resolve(admitted)
    const { run, refusalOf } = await startWorker({ network: 'inner', ports: ['db=3306:3306'] }, { admission })
    expect(await refusalOf(imageTask('t', {}, { serviceName: 'db', slot: 1 }))).toMatch(
      /^TASK_UNTRUSTED.*--service db$/,
    )
    for (const [id, serviceName, slot] of [
      ['single', 'db', 0],
      ['copy', 'web', 1],
    ] as const) {
      const { config } = await run(imageTask(id, {}, { serviceName, slot }), id)
      expect([config['NetworkingConfig'], config['ExposedPorts']]).toEqual([undefined, {}])
    }
  })

  it('a secret is masked in container output, even if the secret is split across two frames of the output stream', async () => {
    const { run, endOf, worker } = await startWorker()
    const container = await run(imageTask('t'))
    container.print(1, `it is ${VALUE.slice(0, 5)}`)
    container.print(2, 'a warning\n')
    container.print(1, `${VALUE.slice(5)}\n`)
    container.exit(0)
    expect(await endOf('t')).toMatchObject({ state: 'complete', exitCode: 0 })
    const printed = { stdout: '', stderr: '' }
    for await (const outputs of worker.taskOutput!('t', {
      follow: false,
      since: 0,
      signal: new AbortController().signal,
    })!)
      for (const { stream, data } of outputs) printed[stream] += Buffer.from(data).toString()
    expect(printed).toEqual({ stdout: 'it is ***\n', stderr: 'a warning\n' })
  })

  it("after a secret update, the container's secret file is updated before the container gets the reload signal", async () => {
    const { run, apply } = await startWorker()
    const container = await run(imageTask('t', { labels: { 'leastwise.signal': 'SIGHUP' } }))
    expect(container.config.HostConfig).toMatchObject({ Init: false })
    await apply(password('the-next-password', 2))
    await until('the signal', () => container.signals.length > 0)
    expect(readFileSync(join(container.secrets, 'db'), 'utf8')).toBe('the-next-password')
    expect(container.signals).toEqual(['SIGHUP'])
  })

  it("a removed task's container gets the image's stop signal, and then SIGKILL after the grace period", async () => {
    const { run, apply, engine, clock, saw } = await startWorker()
    engine.images.set(`${NAME}@${DIGEST}`, { StopSignal: 'SIGQUIT', Entrypoint: ['/init'] })
    const container = await run(imageTask('t', { stopGraceMs: 30_000 }))
    expect(container.config.HostConfig).toMatchObject({ Init: false })
    await apply(removal('t'))
    await until('the signal', () => container.signals.length > 0)
    await clock.advance(29_000)
    expect([container.signals, existsSync(container.secrets)]).toEqual([['SIGQUIT'], true])
    await clock.advance(1000)
    await saw('task-ended', 't')
    expect([container.signals, existsSync(container.secrets)]).toEqual([['SIGQUIT', 'SIGKILL'], false])
  })

  it("a task is rejected with the container engine's error message if its container cannot start", async () => {
    const { refusalOf, engine } = await startWorker()
    engine.startError = 'port is already allocated'
    expect(await refusalOf(imageTask('t'))).toMatch(/^CONTAINER_REFUSED: .*port is already allocated/)
  })

  it('a copy of a service starts although its start cannot be recorded, and a single task does not', async () => {
    const history = await openTaskHistory(tempDir())
    onTestFinished(history.close)
    const begin = vi.fn<() => Promise<void>>().mockRejectedValue(Object.assign(new Error('full'), { code: 'ENOSPC' }))
    const { run, refusalOf, saw } = await startWorker({}, { history: { ...history, begin } })
    await refusalOf(imageTask('t'))
    await run(imageTask('copy', {}, { serviceName: 'db', slot: 1 }), 'copy')
    await saw('task-history-failed', 'copy')
  })

  it('a container task is rejected if its image cannot be pulled', async () => {
    const { refusalOf } = await startWorker()
    expect(await refusalOf(imageTask('t', { image: `${NAME}:2` }))).toMatch(/^IMAGE_UNAVAILABLE: .*manifest unknown/)
  })

  it('if an image tag cannot be pulled, the worker runs the local image and emits a warning', async () => {
    const { run, engine, warnings } = await startWorker()
    engine.images.set('docker.io/library/local:latest', {})
    const { config } = await run(imageTask('t', { image: 'local' }))
    expect(config.Image).toBe(mockDigestOf('docker.io/library/local:latest'))
    expect(warnings.join()).toContain('IMAGE_UNAVAILABLE')
  })

  it('a task is rejected if its image pull makes no progress for two minutes, and that pull delays no other task', async () => {
    const { apply, run, engine, clock, endOf, told } = await startWorker()
    await apply(password(), imageTask('slow', { image: 'registry.test/hangs' }))
    await run(imageTask('t'))
    const pull = await until('the pull', () => engine.pulls.find(({ image }) => image.includes('hangs')) ?? null)
    await clock.advance(119_000)
    expect(told.findLast(({ taskId }) => taskId === 'slow')?.state).toBe('preparing')
    await clock.advance(1000)
    expect((await endOf('slow')).error).toMatch(/^IMAGE_UNAVAILABLE: .*no progress/)
    await until('the pull is cancelled', () => pull.response.destroyed)
  })

  it('a progress line that repeats, as with the containerd image store, is no progress', async () => {
    const { apply, engine, told, tickUntil } = await startWorker()
    await apply(password(), imageTask('t', { image: 'registry.test/hangs' }))
    const { response } = await until('the pull', () => engine.pulls[0] ?? null)
    const line = { status: 'Downloading', progressDetail: { current: 1_048_576, total: 2_000_000 }, id: '4f4fb700ef54' }
    await tickUntil('the end of the pull', () => {
      response.write(`${JSON.stringify(line)}\r\n`)
      return told.at(-1)?.state === 'rejected'
    })
  })

  it('an image that the containerd image store knows only by its digest starts without the registry', async () => {
    const { run, engine } = await startWorker()
    engine.images.set(DIGEST, {})
    engine.imageFields.set(DIGEST, { Descriptor: { digest: DIGEST } })
    expect([(await run(imageTask('t', { image: `${NAME}@${DIGEST}` }))).config.Image, engine.pulls]).toEqual([
      DIGEST,
      [],
    ])
  })

  it('removing a task cancels the pull of its image', async () => {
    const { apply, engine } = await startWorker()
    await apply(password(), imageTask('t', { image: 'registry.test/hangs' }))
    const pull = await until('the pull', () => engine.pulls[0] ?? null)
    await apply(removal('t'))
    await until('the pull is cancelled', () => pull.response.destroyed)
    expect(engine.containers.size).toBe(0)
  })

  it('the credentials for a registry are used only to pull images from that registry', async () => {
    const registryAuth = join(tempDir(), 'config.json')
    const auths = { 'https://registry.test/v2/': { auth: btoa('shop:pass:word') }, 'helper.test': {} }
    writeFileSync(registryAuth, JSON.stringify({ auths }), { mode: 0o600 })
    const { run, engine } = await startWorker({ registryAuth })
    engine.registry.set('registry.test.example/app:1', DIGEST)
    await run(imageTask('t'))
    await run(imageTask('other', { image: 'registry.test.example/app:1' }), 'other')
    const login = { username: 'shop', password: 'pass:word', serveraddress: 'registry.test' }
    expect(engine.pulls.map((pull) => pull.login)).toEqual([login, null])
    const other = await startWorker({ registryAuth })
    expect(await other.refusalOf(imageTask('t', { image: 'helper.test/app:1' }))).toContain(
      'no user and password for "helper.test"',
    )
  })

  it('a container task is rejected while the container engine is unreachable', async () => {
    const { refusalOf, engine } = await startWorker()
    await engine.goAway()
    expect(await refusalOf(imageTask('t'))).toMatch(/^CONTAINER_ENGINE_UNREACHABLE/)
  })

  it('the worker reattaches to a container that keeps running during a restart of the container engine', async () => {
    const { run, engine, warnings, tickUntil, endOf } = await startWorker()
    const container = await run(imageTask('t'))
    await engine.goAway()
    await until('the warning', () => warnings.length > 0)
    await engine.listen()
    await tickUntil('the new connection', () => container.attached.length > 0)
    container.exit(0)
    expect(await endOf('t')).toMatchObject({ state: 'complete' })
    expect(warnings).toHaveLength(1)
  })

  it.each([
    [0, null],
    [143, 143],
  ])(
    'a task fails if its container exits with code %i during a restart of the container engine',
    async (code, exitCode) => {
      const { run, engine, tickUntil, endOf, told } = await startWorker()
      const container = await run(imageTask('t'))
      await engine.goAway()
      container.exit(code)
      await engine.listen()
      await tickUntil('the end', () => told.at(-1)?.state === 'failed')
      expect(await endOf('t')).toMatchObject({
        exitCode,
        error: 'its container ended while the container engine was away',
      })
      await until('the removal', () => engine.containers.size === 0)
    },
  )

  it('a copy with a volume outlasts a long outage of the container engine, as under live-restore', async () => {
    const { run, engine, clock, tickUntil } = await startWorker({ volumes: ['db=/data'] })
    const container = await run(imageTask('t', {}, { serviceName: 'db', slot: 1 }))
    await engine.goAway()
    const backAt = clock.now() + 90_000
    await tickUntil('the outage', () => clock.now() >= backAt)
    await engine.listen()
    await tickUntil('the new connection', () => container.attached.length > 0)
    expect([container.isRunning, existsSync(container.secrets)]).toEqual([true, true])
  })

  it.each(['it is removed', 'a minute passes'])(
    "a task's secrets are wiped if the container engine is down and %s, and the container is removed when the engine is back",
    async (cause) => {
      const { run, engine, tickUntil, apply, saw } = await startWorker()
      const container = await run(imageTask('t'))
      await engine.goAway()
      if (cause === 'it is removed') await apply(removal('t'))
      else await tickUntil('the wipe', () => !existsSync(container.secrets))
      await saw('task-ended', 't')
      expect([existsSync(container.secrets), container.isRunning]).toEqual([false, true])
      await engine.listen()
      await tickUntil('the removal', () => engine.containers.size === 0)
    },
  )
})
