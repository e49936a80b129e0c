// Mosquitto and NATS with the files of examples/recipes/brokers.md, through a renewal, a root rotation and an eviction.
import { type ChildProcess, spawn } from 'node:child_process'
import { randomUUID, X509Certificate } from 'node:crypto'
import { once } from 'node:events'
import { readFileSync, writeFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import { userInfo } from 'node:os'
import { join } from 'node:path'
import { setTimeout as pause } from 'node:timers/promises'
import type { TLSSocket } from 'node:tls'
import { pathToFileURL } from 'node:url'
import type { OpenCa, OpenIdentity } from 'leastwise/identity/node'
import type { MqttClient } from 'mqtt'
import { expect, it, onTestFinished, vi } from 'vitest'
import { ROOT } from '../../architecture/repository.ts'
import { openServer, watchWarnings } from '../../blocks/protocol/support.ts'
import { blocks } from '../../docs/blocks.ts'
import { tempDir } from '../../support/temp-dir.ts'
import { until } from '../../support/until.ts'
import { freePort } from '../support/free-port.ts'
import { describePeer, needs, program } from '../support/needs.ts'

const PAGE = blocks(readFileSync(join(ROOT, 'examples/recipes/brokers.md'), 'utf8'))
const fileOfPage = (name: string): string =>
  PAGE.find(({ flags, text }) => flags.includes(name) || text.startsWith(`// ${name}`))!.text
const ignore = (): void => undefined

/** The types of the NATS client do not compile with our strict settings, so these are the parts that we use. */
interface NatsConnection {
  readonly subscribe: (
    subject: string,
    options: { readonly callback: NatsCallback; readonly queue?: string },
  ) => unknown
  readonly request: (subject: string, message: string, options: { readonly timeout: number }) => Promise<NatsMessage>
  readonly status: () => AsyncIterable<{ readonly type: string; readonly error?: Error }>
  readonly publish: (subject: string, message: string) => void
  readonly flush: () => Promise<void>
  readonly isClosed: () => boolean
  readonly close: () => Promise<void>
  readonly protocol: { readonly transport: { readonly socket: TLSSocket } }
}
interface NatsMessage {
  readonly string: () => string
  readonly respond: (message: string) => void
}
type NatsCallback = (error: Error | null, message: NatsMessage) => void

interface Recipe {
  readonly writeBrokerFiles: (ca: OpenCa, directory: string) => Promise<void>
  readonly connectMqtt: (identity: OpenIdentity, url: string) => MqttClient
  readonly connectNats: (identity: OpenIdentity, servers: string) => Promise<NatsConnection>
}

/** A client that has subscribed to one topic of the zone. */
interface Client {
  readonly received: readonly string[]
  readonly publish: (message: string) => void
  readonly socket: () => TLSSocket
}

interface Broker {
  readonly program: 'mosquitto' | 'nats-server'
  readonly config: (port: number) => string
  /** What the broker prints when it has started, and when it has got SIGHUP. */
  readonly log: { readonly started: string; readonly reloaded: string }
  readonly needsRestartForRoots: boolean
  readonly connect: (recipe: Recipe, identity: OpenIdentity, port: number) => Promise<Client>
}

const MOSQUITTO: Broker = {
  program: 'mosquitto',
  config: (port) =>
    `user ${userInfo().username}\n${fileOfPage('mosquitto.conf').replace('8883', `${port} 127.0.0.1`)}\n`,
  log: { started: ' running', reloaded: 'Reloading config' },
  needsRestartForRoots: true,
  connect: async ({ connectMqtt }, identity, port) => {
    const [client, received] = [connectMqtt(identity, `mqtts://localhost:${port}`), [] as string[]]
    onTestFinished(() => void client.end(true))
    await client.on('message', (_topic, message) => received.push(String(message))).subscribeAsync('pay/orders')
    return {
      received,
      publish: (message) => void client.publish('pay/orders', message, ignore),
      socket: () => client.stream as TLSSocket,
    }
  },
}

const NATS: Broker = {
  program: 'nats-server',
  config: (port) => `host: 127.0.0.1\n${fileOfPage('nats.conf').replace('4222', String(port))}\n`,
  log: { started: 'Server is ready', reloaded: 'Reloaded server configuration' },
  needsRestartForRoots: false,
  connect: async ({ connectNats }, identity, port) => {
    const [client, received] = [await connectNats(identity, `localhost:${port}`), [] as string[]]
    onTestFinished(async () => await client.close())
    const callback: NatsCallback = (error, message) => {
      if (error === null) received.push(message.string())
    }
    client.subscribe('pay.orders', { callback })
    await client.flush()
    return {
      received,
      publish: (message) => {
        if (!client.isClosed()) client.publish('pay.orders', message)
      },
      socket: () => client.protocol.transport.socket,
    }
  },
}

/** The test's directory has no packages, so the recipe imports those of this repository. */
function withInstalledPackages(code: string): string {
  const require = createRequire(import.meta.url)
  return code
    .replace("'@nats-io/transport-node'", `'${pathToFileURL(require.resolve('@nats-io/transport-node')).href}'`)
    .replace("'mqtt'", `'${pathToFileURL(require.resolve('mqtt')).href}'`)
}

async function importRecipe(directory: string): Promise<Recipe> {
  const modules = ['broker-files.mjs', 'broker-clients.mjs'].map(async (name) => {
    writeFileSync(join(directory, name), withInstalledPackages(fileOfPage(name)))
    return (await import(pathToFileURL(join(directory, name)).href)) as object
  })
  return Object.assign({}, ...(await Promise.all(modules))) as Recipe
}

function controlProcess(broker: Broker, configFile: string) {
  let child: ChildProcess | undefined
  let log = ''
  const waitForLog = async (line: string): Promise<void> => {
    log = ''
    await until(`the line "${line}"`, () => {
      if (child?.exitCode !== null) throw new Error(`the broker has ended: ${log}`)
      return log.includes(line)
    })
  }
  const stop = async (): Promise<void> => {
    if (child?.kill('SIGKILL') === true) await once(child, 'exit')
  }
  onTestFinished(stop)
  return {
    restart: async (): Promise<void> => {
      await stop()
      // A killed test run takes its broker along.
      child = spawn(program('setpriv'), ['--pdeathsig=KILL', program(broker.program), '-c', configFile])
      child.stderr?.on('data', (data: Buffer) => (log += String(data)))
      await waitForLog(broker.log.started)
    },
    reload: async (): Promise<void> => {
      child?.kill('SIGHUP')
      await waitForLog(broker.log.reloaded)
    },
  }
}

async function openCluster(broker: Broker) {
  watchWarnings()
  const logError = vi.spyOn(console, 'error').mockImplementation(ignore)
  onTestFinished(() => logError.mockRestore())
  const [directory, port] = [tempDir(), await freePort()]
  const recipe = await importRecipe(directory)
  const { ca, me, join: joinNode, newToken } = await openServer({ hosts: () => ['localhost'] })
  const joinZone = async (zone: string) => await joinNode({ token: await newToken({ zone }) })
  const [sender, receiver, outsider] = [await joinZone('pay'), await joinZone('pay'), await joinZone('web')]

  const hostFile = join(directory, 'host.pem')
  await me.watchHostCertificate(({ cert, key }) => writeFileSync(hostFile, cert + key))
  const writeFiles = async (): Promise<void> => await recipe.writeBrokerFiles(ca, directory)
  await writeFiles()
  const configFile = join(directory, 'broker.conf')
  writeFileSync(configFile, broker.config(port).replaceAll('/etc/broker', directory))
  const control = controlProcess(broker, configFile)
  await control.restart()
  const connect = async (identity: OpenIdentity): Promise<Client> => await broker.connect(recipe, identity, port)
  const hostCertificate = (): X509Certificate => new X509Certificate(readFileSync(hostFile))
  const nodes = { me, sender, receiver, outsider, joinZone }
  return { ca, ...nodes, recipe, directory, port, writeFiles, connect, hostCertificate, ...control }
}

/** Repeats the message, because either client may still be connecting. */
async function deliver(from: Client, to: Client, message: string): Promise<void> {
  await until(`the message "${message}"`, () => {
    from.publish(message)
    return to.received.includes(message)
  })
}

/** Cuts the client's connection, and waits until the client has a new one. */
async function reconnect(client: Client): Promise<void> {
  const socket = client.socket()
  socket.destroy()
  await until('a new connection', () => client.socket() !== socket)
}

const serialOf = (client: Client): string | undefined => client.socket().getX509Certificate()?.serialNumber

/** The member's own messages show that the broker has had the time to pass on the others. */
async function expectNoAccess(client: Client, member?: Client): Promise<void> {
  for (let round = 0; round < 10; round += 1) {
    client.publish('forbidden')
    await (member === undefined ? pause(50) : deliver(member, member, `secret ${randomUUID()}`))
  }
  expect(member?.received ?? []).not.toContain('forbidden')
  expect(client.received.filter((message) => message !== 'before')).toEqual([])
}

/** NATS refuses the connection. Mosquitto accepts it, and passes no message on. */
async function expectRefusal(connecting: Promise<Client>, member?: Client): Promise<void> {
  const client = await connecting.catch((error: unknown) => {
    expect(String(error)).toMatch(/Authorization Violation/i)
    return null
  })
  if (client !== null) await expectNoAccess(client, member)
}

for (const broker of [MOSQUITTO, NATS])
  describePeer(`${broker.program} with the recipe for brokers`, needs(broker.program, 'setpriv'), () => {
    it('gets the renewed certificate at the next connection', async () => {
      const { sender, receiver, connect } = await openCluster(broker)
      const [from, to] = [await connect(sender), await connect(receiver)]
      await deliver(from, to, 'before')
      const firstSerial = serialOf(from)
      await sender.renewNow()
      await reconnect(from)
      await deliver(from, to, 'after')
      expect(serialOf(from)).toBe(new X509Certificate(sender.certificate).serialNumber)
      expect(serialOf(from)).not.toBe(firstSerial)
    })

    it('shows its renewed host certificate after SIGHUP', async () => {
      const { me, sender, connect, hostCertificate, reload } = await openCluster(broker)
      const firstSerial = hostCertificate().serialNumber
      await me.renewNow()
      await until('a new host certificate', () => hostCertificate().serialNumber !== firstSerial)
      await reload()
      const shown = (await connect(sender)).socket().getPeerX509Certificate()
      expect(shown?.serialNumber).toBe(hostCertificate().serialNumber)
    })

    it('serves the same clients during a root rotation, and after the old root is gone', async () => {
      const cluster = await openCluster(broker)
      const { ca, me, sender, receiver, outsider, connect, hostCertificate } = cluster
      const [from, to] = [await connect(sender), await connect(receiver)]
      const updateRoots = async (): Promise<void> => {
        await cluster.writeFiles()
        await (broker.needsRestartForRoots ? cluster.restart() : cluster.reload())
      }
      const oldRoot = ca.trustBundle
      await ca.rotateRoot()
      const newRoot = new X509Certificate(ca.nextRoot!)
      await updateRoots()
      await sender.renewNow()
      expect(new X509Certificate(sender.certificate).checkIssued(newRoot)).toBe(true)
      await reconnect(from)
      await deliver(from, to, 'during')

      for (const worker of [receiver, outsider]) await worker.renewNow()
      await until('the end of the rotation', async () => {
        await ca.finishRotation().catch(ignore)
        return !me.trustBundle.includes(oldRoot) && hostCertificate().checkIssued(newRoot)
      })
      await updateRoots()
      await Promise.all([reconnect(from), reconnect(to)])
      await deliver(from, to, 'after')
      expect(to.socket().getPeerX509Certificate()?.checkIssued(newRoot)).toBe(true)
    })

    it('ends the access of an evicted node on its open connection, and on a new one', async () => {
      const { ca, sender, receiver, connect, writeFiles, reload } = await openCluster(broker)
      const [evicted, member] = [await connect(sender), await connect(receiver)]
      await deliver(evicted, member, 'before')
      // A thief's copy of the certificate does not learn of the eviction.
      const stolenTls = { ...sender.tls({ ca: ca.trustBundle }) }
      const thief = { tls: () => stolenTls } as unknown as OpenIdentity
      await ca.evict(sender.nodeId)
      await writeFiles()
      await reload()

      await expectNoAccess(evicted, member)
      await expectRefusal(connect(thief), member)
    })

    it('gives no access to a node of another zone, also when the zone has no node left', async () => {
      const { ca, sender, receiver, outsider, connect, writeFiles, reload } = await openCluster(broker)
      const member = await connect(receiver)
      await expectRefusal(connect(outsider), member)
      for (const { nodeId } of [sender, receiver]) await ca.evict(nodeId)
      await writeFiles()
      await reload()
      await expectRefusal(connect(outsider))
    })
  })

describePeer(
  'Mosquitto with the recipe for brokers, and the client id of another node',
  needs('mosquitto', 'setpriv'),
  () => {
    it("keeps that node's session", async () => {
      const { receiver, outsider, connect } = await openCluster(MOSQUITTO)
      const withClientId = (identity: OpenIdentity) =>
        ({
          tls: () => identity.tls({ ca: identity.trustBundle, clientId: receiver.nodeId }),
        }) as unknown as OpenIdentity
      const member = await connect(withClientId(receiver))
      const socket = member.socket()
      await connect(withClientId(outsider))
      await deliver(member, member, 'still here')
      expect(member.socket()).toBe(socket)
    })
  },
)

describePeer('Mosquitto with the recipe for brokers, and a new worker', needs('mosquitto', 'setpriv'), () => {
  it.each([1, 2] as const)('refuses a message of QoS %i until it has read the new list', async (qos) => {
    const { receiver, joinZone, recipe, port, connect, writeFiles, reload } = await openCluster(MOSQUITTO)
    const member = await connect(receiver)
    const newcomer = recipe.connectMqtt(await joinZone('pay'), `mqtts://localhost:${port}`)
    onTestFinished(() => void newcomer.end(true))
    await expect(newcomer.publishAsync('pay/orders', 'early', { qos })).rejects.toThrow('Not authorized')
    await writeFiles()
    await reload()
    await newcomer.publishAsync('pay/orders', 'repeated', { qos })
    await until('the message', () => member.received.length > 0)
    expect(member.received).toEqual(['repeated'])
  })
})

describePeer('NATS with the recipe for brokers', needs('nats-server', 'setpriv'), () => {
  async function openNats() {
    const cluster = await openCluster(NATS)
    const connect = async (identity: OpenIdentity): Promise<NatsConnection> => {
      const client = await cluster.recipe.connectNats(identity, `localhost:${cluster.port}`)
      onTestFinished(async () => await client.close())
      return client
    }
    const update = async (): Promise<void> => await cluster.writeFiles().then(cluster.reload)
    return { ...cluster, connect, update }
  }

  it('passes the reply to a request on', async () => {
    const { sender, receiver, connect } = await openNats()
    const [caller, service] = [await connect(sender), await connect(receiver)]
    service.subscribe('pay.price', { callback: (_error, message) => message.respond(`${message.string()}: 12`) })
    await service.flush()
    expect((await caller.request('pay.price', 'tea', { timeout: 30_000 })).string()).toBe('tea: 12')
  })

  it('refuses a new worker until it has read the new list', async () => {
    const { joinZone, connect, update } = await openNats()
    const newcomer = await joinZone('pay')
    await expect(connect(newcomer)).rejects.toThrow(/Authorization Violation/i)
    await update()
    await (await connect(newcomer)).flush()
  })

  it('gets a client back that an outdated list has refused several times', async () => {
    const { joinZone, directory, connect, update, reload } = await openNats()
    const outdatedList = readFileSync(join(directory, 'users.conf'))
    const worker = await joinZone('pay')
    await update()
    const client = await connect(worker)
    const statuses: string[] = []
    void (async () => {
      for await (const { type } of client.status()) statuses.push(type)
    })()
    writeFileSync(join(directory, 'users.conf'), outdatedList)
    await reload()
    await until(
      'three attempts',
      () => client.isClosed() || statuses.filter((one) => one === 'reconnecting').length > 2,
    )
    expect(client.isClosed()).toBe(false)
    await update()
    await until('a new connection', () => statuses.includes('reconnect'))
  })

  it('gives each message of a queue group to a member, and none to an evicted one', async () => {
    const { ca, sender, receiver, connect, update } = await openNats()
    const [evicted, member] = [await connect(sender), await connect(receiver)]
    const takers: string[] = []
    for (const [name, client] of Object.entries({ evicted, member })) {
      const callback: NatsCallback = (error) => {
        if (error === null) takers.push(name)
      }
      client.subscribe('pay.jobs', { queue: 'workers', callback })
      await client.flush()
    }
    const { socket } = evicted.protocol.transport
    await ca.evict(sender.nodeId)
    await update()
    await until('the end of its connection', () => socket.destroyed)
    for (let count = 0; count < 20; count += 1) member.publish('pay.jobs', 'job')
    await until('all jobs', () => takers.length === 20)
    expect(new Set(takers)).toEqual(new Set(['member']))
  })
})
