import { once } from 'node:events'
import { existsSync, statSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { PassThrough } from 'node:stream'
import { text } from 'node:stream/consumers'
import { type NodeOptions, openManager, openNode } from 'leastwise'
import { createTestbed } from 'leastwise/testing'
import { describe, expect, it, onTestFinished } from 'vitest'
import { requires } from '../../../../test/support/probes.ts'
import { tempDir } from '../../../../test/support/temp-dir.ts'
import { until } from '../../../../test/support/until.ts'
import { splitStdoutAndStderr } from '../../../packages/runner/src/containers/running/container-output.ts'
import { Sandbox } from '../../cluster/support/cluster-processes.ts'
import { MockContainer, MockEngine, mockDigestOf } from '../../support/mock-engine.ts'

const IMAGE = 'registry.test/app:1'

async function startCluster() {
  const directory = tempDir()
  const engine = await MockEngine.start()
  engine.registry.set(IMAGE, mockDigestOf('app'))
  const manager = await openManager({ directory: join(directory, 'manager'), listen: '127.0.0.1:0' })
  onTestFinished(manager.close)
  await manager.secrets.create({ name: 'db', value: 'a-long-password' })
  const optionsOf = async (name: string): Promise<NodeOptions & { readonly token?: string }> => {
    const { token } = await manager.tokens.create({ role: 'worker' })
    return { directory: join(directory, name), managers: [manager.address], token }
  }
  const open = async (name: string, more: Partial<NodeOptions> = { containers: engine.socket }) => {
    const node = await openNode({ ...(await optionsOf(name)), ...more })
    onTestFinished(node.close)
    return node
  }
  const run = async (nodeId: string) => {
    const { id } = await manager.tasks.create({ nodeId, image: IMAGE, secrets: { db: 'db' }, stopGraceMs: 0 })
    return await engine.containerOf(id)
  }
  return { directory, engine, manager, optionsOf, open, run }
}

/** Adds a container of a worker whose directory is on a file system that this process does not see. */
function addContainer(engine: MockEngine, name: string, node: string, task = 'task'): MockContainer {
  const labels = {
    'leastwise.node': node,
    'leastwise.run': 'run',
    'leastwise.task': task,
    'leastwise.root': '/dev/shm/unseen',
    'leastwise.device': '0',
    'leastwise.boot': 'another',
  }
  const container = new MockContainer({ Labels: labels })
  container.isRunning = true
  engine.containers.set(name, container)
  return container
}

describe('nodes with a container engine', requires('tmpfs'), () => {
  it('the manager assigns a container task only to a node with a container engine, and refuses secrets in environment variables', async () => {
    const { manager, open, engine } = await startCluster()
    await open('plain', {})
    await expect(manager.tasks.create({ image: IMAGE })).rejects.toThrowCode('NO_NODE_READY')
    const node = await open('node')
    const task = { image: IMAGE, secrets: { db: 'db' } }
    await expect(manager.tasks.create({ ...task, env: { PW: '{{ db }}' } })).rejects.toThrowCode('TASK_INVALID')
    const { id, nodeId } = await manager.tasks.create({ ...task, env: { PW_FILE: '/run/secrets/db' } })
    const container = await engine.containerOf(id)
    container.exit(0)
    expect([nodeId, container.config['Env']]).toEqual([node.id, expect.arrayContaining(['PW_FILE=/run/secrets/db'])])
    expect(await manager.tasks.ended(id)).toMatchObject({ state: 'complete' })
  })

  it('a copy of a service gets the mode 0400 if it asks for that, and a file for all users if it asks for no mode', async () => {
    const { manager, open, engine } = await startCluster()
    await open('node')
    const secrets = { key: { name: 'db', mode: 0o400 }, open: 'db' }
    await manager.services.apply({ name: 'shop', image: IMAGE, secrets, stopGraceMs: 0 })
    const { id } = await until('the copy', () => manager.tasks.list()[0] ?? null)
    const container = await engine.containerOf(id)
    expect(['key', 'open'].map((name) => statSync(join(container.secrets, name)).mode & 0o777)).toEqual([0o400, 0o444])
  })

  it('a new worker removes the containers of the worker whose secrets directory it takes over', async () => {
    await using sandbox = new Sandbox()
    const { manager, engine, optionsOf } = await startCluster()
    const { token = '' } = await optionsOf('unused')
    const root = `/dev/shm/taken-over-${process.pid}`
    Object.assign(addContainer(engine, 'leastwise-task-run', 'another-node').config.Labels, { 'leastwise.root': root })
    const words = ['--data', sandbox.path('w'), '--join', manager.address, '--token-file', sandbox.tokenFile(token)]
    const worker = sandbox.start(['worker', ...words, '--containers', engine.socket, '--secrets', root])
    await worker.wait('session')
    expect(engine.containers.size).toBe(0)
    await worker.kill('SIGTERM')
    expect(existsSync(root)).toBe(false)
  })

  it('an evicted node kills its own containers and wipes their secrets, but does not touch the containers of another node', async () => {
    const { manager, open, run, engine } = await startCluster()
    const stays = await run((await open('other')).id)
    const node = await open('node')
    const container = await run(node.id)
    await manager.nodes.evict(node.id)
    expect(await node.closed).toBe('evicted')
    expect([container.signals, existsSync(container.secrets)]).toEqual([['SIGKILL'], false])
    expect([[...engine.containers.values()], stays.isRunning]).toEqual([[stays], true])
  })

  it('at startup, a node removes its own containers from before a restart or reboot, but keeps other containers with similar labels', async () => {
    const { open, engine } = await startCluster()
    const node = await open('node')
    await node.close()
    addContainer(engine, 'leastwise-task-run', node.id)
    addContainer(engine, 'from-a-committed-image', node.id)
    addContainer(engine, 'leastwise-elsewhere-run', 'a-node-with-other-mounts', 'elsewhere')
    addContainer(engine, 'leastwise-rebooted-run', 'a-node-of-an-earlier-boot', 'rebooted').exit(255)
    await open('node')
    expect([...engine.containers.keys()]).toEqual(['from-a-committed-image', 'leastwise-elsewhere-run'])
  })

  it('openNode fails before joining if the container engine is unreachable or a container option is invalid', async () => {
    const { directory, engine, optionsOf } = await startCluster()
    const options = await optionsOf('node')
    const { socket } = engine
    const withHelper = join(directory, 'config.json')
    writeFileSync(withHelper, '{"auths":{"registry.test":{}},"credsStore":"pass"}', { mode: 0o600 })
    for (const [containers, code] of [
      [join(directory, 'missing.sock'), 'CONTAINER_ENGINE_UNREACHABLE'],
      ['tcp://127.0.0.1:1', 'USAGE'],
      [{ socket, ports: ['3306:3306'] }, 'USAGE'],
      [{ socket, ports: ['db=70000:1'] }, 'USAGE'],
      [{ socket, ports: ['db=1:1'], network: 'host' }, 'USAGE'],
      [{ socket, registryAuth: withHelper }, 'USAGE'],
    ] as const)
      await expect(openNode({ ...options, containers })).rejects.toThrowCode(code)
    for (const containers of ['', null, { socket, privileged: true }])
      await expect(openNode({ ...options, containers: containers as never })).rejects.toThrow(TypeError)
    expect(existsSync(options.directory)).toBe(false)
  })

  it('a node that has joined before waits for an engine that starts later', async () => {
    const { open, engine } = await startCluster()
    await (await open('node')).close()
    await engine.goAway()
    // oxlint-disable-next-line typescript/no-unsafe-class-instance-assignment -- Node's types hide that it is an emitter
    const warned = once(process, 'warning')
    const opening = open('node')
    expect(String(await warned)).toContain('The worker waits')
    await engine.listen()
    await opening
  })

  it('a node that has joined before opens without its engine, and runs a waiting container when the engine answers', async () => {
    const { manager, open, engine, run } = await startCluster()
    await (await open('node')).close()
    await engine.goAway()
    const { id } = await open('node')
    await until('the condition', async () => (await manager.status()).conditions?.[0]?.kind === 'engine-unreachable')
    const task = await manager.tasks.create({ nodeId: id, image: IMAGE, stopGraceMs: 0 })
    await until('the task waits', () => manager.tasks.inspect(task.id).state === 'preparing')
    await engine.listen()
    await engine.containerOf(task.id)
    await run(id)
  })

  it("a killed worker's containers are removed, and the next worker to start removes any remaining containers and secret files", async () => {
    await using sandbox = new Sandbox()
    const { manager, engine, optionsOf, run, open } = await startCluster()
    const { token = '' } = await optionsOf('unused')
    const words = ['--data', sandbox.path('w'), '--join', manager.address, '--token-file', sandbox.tokenFile(token)]
    const worker = sandbox.start(['worker', ...words, '--containers', engine.socket])
    const nodeId = String((await worker.wait('joined'))['nodeId'])
    await worker.wait('session')
    const container = await run(nodeId)
    const [name = ''] = engine.containers.keys()
    await worker.kill('SIGKILL')
    const lists = (): number => engine.requests.filter((one) => one.includes('leastwise.run%3D')).length
    await until('the keeper has ended', () => lists() >= 3)
    expect(engine.containers.size).toBe(0)
    // The container is put back, as if the keeper had been killed, too.
    engine.containers.set(name, container)
    await open('next')
    expect([engine.containers.size, existsSync(container.secrets)]).toEqual([0, false])
  })
})

it('a testbed node refuses the "containers" option', async () => {
  await using testbed = createTestbed()
  const options = { directory: 'node', managers: ['127.0.0.1:1'], containers: '/nowhere.sock' }
  await expect(testbed.openNode(options)).rejects.toThrow('containers')
})

it('container output is split correctly into stdout and stderr, wherever the chunk boundaries are', async () => {
  const frames = Buffer.from('\x01\0\0\0\0\0\0\x03one\x02\0\0\0\0\0\0\0\x02\0\0\0\0\0\0\x03two\x01\0\0\0\0\0\0\x01!')
  for (let at = 0; at <= frames.length; at += 1) {
    const [stdout, stderr] = [new PassThrough(), new PassThrough()]
    const chunks = PassThrough.from([frames.subarray(0, at), frames.subarray(at)])
    await splitStdoutAndStderr(chunks, { stdout, stderr }, new AbortController().signal)
    expect([await text(stdout.end()), await text(stderr.end())]).toEqual(['one!', 'two'])
  }
})
