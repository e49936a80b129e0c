import { execFile, spawnSync } from 'node:child_process'
import { existsSync, readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { promisify } from 'node:util'
import type { NewTask } from 'leastwise'
import { connectManager } from 'leastwise/operator'
import { afterAll, beforeAll, expect, it } from 'vitest'
import { startRegistry } from '../../../../test/peers/support/image-servers.ts'
import { describePeer, needs, program } from '../../../../test/peers/support/needs.ts'
import { createSegment, type Namespace } from '../../../../test/peers/support/netns.ts'
import { stateDirectory } from '../../../../test/peers/support/state-directory.ts'
import { until } from '../../../../test/peers/support/until.ts'
import { type DockerEngine, startDockerd } from '../support/dockerd.ts'
import { swarmJoin, swarmOf } from '../support/engine-swarm.ts'
import { importImage } from '../support/import-image.ts'
import { importMariaDb } from '../support/mariadb-image.ts'
import {
  type ManagerProcess,
  type OrchestratorProcess,
  startManagerProcess,
  startProcess,
} from '../support/orchestrator.ts'

const LEASTWISE = resolve('manager/packages/cluster/src/leastwise.js')
const PASSWORD = 'b7d1c0de-the-root-password'
const WAIT_MS = 60_000
const PEERS = ['dockerd', 'docker', 'docker-registry', 'cosign', 'mariadbd', 'mariadb'] as const

describePeer('containers on a real engine', needs('root', ...PEERS, 'ip', 'nsenter', 'setpriv', 'unshare'), () => {
  const endings: (() => unknown)[] = []
  let directory: string
  let here: Namespace
  let engine: DockerEngine
  let managerProcess: ManagerProcess
  let manager: Awaited<ReturnType<typeof connectManager>>
  let worker: OrchestratorProcess
  let registry: string
  let secretsRoot: string

  /** Runs a program in the test's network namespace, and returns its output. */
  const run = async (argv: readonly string[], env: Readonly<Record<string, string>> = {}): Promise<string> => {
    const [command, ...args] = here.enter(argv)
    const options = { cwd: directory, env: { HOME: directory, ...env }, timeout: WAIT_MS }
    return (await promisify(execFile)(command, args, options)).stdout.trim()
  }
  const leastwise = async (...args: readonly string[]): Promise<string> =>
    await run([process.execPath, LEASTWISE, ...args])
  const cosign = async (...args: readonly string[]): Promise<string> =>
    await run([program('cosign'), ...args], { COSIGN_PASSWORD: 'a long passphrase' })
  const docker = async (...args: readonly string[]): Promise<string> => {
    const { code, stdout, stderr } = await engine.docker(args)
    if (code !== 0) throw new Error(`docker ${args.join(' ')}: ${stderr}`)
    return stdout
  }
  /** Pushes a local image under a name of the registry. Returns its reference by digest. */
  const push = async (local: string, name: string): Promise<string> => {
    await docker('tag', local, `${registry}/${name}`)
    const [digest] = /sha256:\w{64}/.exec(await docker('push', `${registry}/${name}`))!
    await docker('rmi', `${registry}/${name}`)
    return `${registry}/${name.split(':')[0]}@${digest}`
  }
  /** Makes a shell image whose own command is this script. Its user is not root. */
  const importScript = async (name: string, script: string): Promise<void> => {
    const changes = ['USER 1000', `CMD ${JSON.stringify(['/bin/sh', '-c', script])}`]
    await importImage(engine, name, { programs: ['/bin/sh', '/bin/cat', '/bin/ls', '/bin/sleep'], changes })
  }
  const signWithCosign = async (reference: string): Promise<void> => {
    await cosign('sign', '--yes', '--key=cosign.key', '--allow-http-registry', '--signing-config=none.json', reference)
  }
  const outputOf = async (taskId: string): Promise<string> => {
    const lines: string[] = []
    for await (const { text } of manager.tasks.output(taskId)) lines.push(text)
    return lines.join('')
  }
  const waitForOutput = async (taskId: string, text: string): Promise<void> => {
    await until(`the output ${text}`, WAIT_MS, async () => (await outputOf(taskId)).includes(text) || null)
  }
  const runToEnd = async (task: NewTask) => await manager.tasks.ended((await manager.tasks.create(task)).id)
  const logIn = async (password: string): Promise<string | null> =>
    await run([program('mariadb'), '--no-defaults', '-h', '127.0.0.1', '-u', 'root', '-Ne', 'SELECT 6 * 7'], {
      MYSQL_PWD: password,
    }).catch(() => null)
  const waitForNoContainer = async (): Promise<void> => {
    await until('no container is left', WAIT_MS, async () => (await docker('ps', '-aq')) === '' || null)
  }
  const startWorker = async (): Promise<void> => {
    const started = startProcess(
      [
        ...['worker', '--data', join(directory, 'worker'), '--join', managerProcess.address],
        ...['--token-file', join(directory, 'token'), '--containers', join(engine.directory, 'docker.sock')],
        ...['--container-network', 'inner', '--container-port', 'mysql=127.0.0.1:3306:3306'],
        ...['--trust-root', join(directory, 'trust/public/root.json')],
        ...['--trust-source', join(directory, 'trust/public')],
      ],
      here,
    )
    worker = started
    endings.push(started.stop)
    secretsRoot = String((await started.wait('delivery'))['root'])
    await started.wait('session')
  }

  beforeAll(async () => {
    const state = stateDirectory()
    const segment = createSegment(['machine'])
    endings.push(state[Symbol.dispose], segment[Symbol.dispose])
    ;[directory, here] = [state.path, segment.at('machine')]
    const server = await startRegistry(directory, here)
    endings.push(server[Symbol.asyncDispose])
    registry = `127.0.0.1:${server.port}`
    engine = await startDockerd(here, { ownMounts: true })
    endings.push(engine.stop)
    await docker('network', 'create', 'inner')
    const identityFlags = ['--spiffe-trust-domain', 'prod.example', '--issuer', 'https://id.example']
    managerProcess = await startManagerProcess(`${here.address}:0`, here, identityFlags)
    endings.push(managerProcess[Symbol.asyncDispose])
    manager = await connectManager({ directory: managerProcess.data })
    endings.push(manager.close)
    await manager.secrets.create({ name: 'password', value: PASSWORD })
    await manager.secrets.create({ name: 'other', value: 'the-first-value' })

    await cosign('generate-key-pair')
    // Without it cosign asks the public servers of Sigstore.
    await cosign('signing-config', 'create', '--out=none.json')
    const signers = [readFileSync(join(directory, 'cosign.pub'), 'utf8')]
    const rules = [{ names: [`${registry}/shop/*`], signers, may: { secrets: ['other'] } }, { signers: ['targets'] }]
    writeFileSync(join(directory, 'policy.json'), JSON.stringify({ rules }))
    await leastwise('trust', 'init', 'trust')
    await leastwise('trust', 'policy', 'trust', 'policy.json')
    writeFileSync(join(directory, 'token'), (await manager.tokens.create({ role: 'worker' })).token, { mode: 0o600 })
    await startWorker()
  })
  afterAll(async () => {
    for (const end of endings.reverse()) await end()
  })

  const database = () => ({ image: `${registry}/mariadb:10`, secrets: { 'mysql-root-password': 'password' } })
  let databaseId: string

  it('a signed MariaDB runs, and a client logs in with the secret', async () => {
    await importMariaDb(engine, 'mariadb')
    const reference = await push('mariadb', 'mariadb:10')
    const secret = 'source=password,target=mysql-root-password'
    const work = ['--image', database().image, '--secret', secret]
    await leastwise('trust', 'sign', 'trust', 'mysql', ...work)
    await leastwise('service', 'create', '--data', managerProcess.data, '--name', 'mysql', ...work)
    databaseId = await until('the task', WAIT_MS, async () => (await manager.tasks.list())[0]?.id ?? null)
    const answer = await until('MariaDB answers', WAIT_MS, async () => {
      const { state, message } = await manager.tasks.inspect(databaseId)
      if (state === 'failed' || state === 'rejected') throw new Error(`${message}\n${await outputOf(databaseId)}`)
      return await logIn(PASSWORD)
    })
    expect([answer, await logIn('another password')]).toEqual(['42', null])
    expect(await worker.wait('task-started')).toMatchObject({ image: reference, isolation: 'container' })
    expect(await outputOf(databaseId)).toContain('the password is ***')
  })

  it('the secret is on no disk, and no other user of the machine can read its file', () => {
    const search = spawnSync('grep', ['-rlF', '-D', 'skip', PASSWORD, engine.directory, directory], {
      encoding: 'utf8',
    })
    expect(search.stdout).toBe('')
    const file = join(secretsRoot, '.containers', databaseId, 'mysql-root-password')
    expect(readFileSync(file, 'utf8')).toBe(PASSWORD)
    expect(spawnSync('/bin/cat', [file], { uid: 999, gid: 999, encoding: 'utf8' }).stderr).toContain('denied')
  })

  it('a second container, signed with cosign, finds its own secret and not the first one', async () => {
    const look = `ls /run/secrets; cat /run/secrets/other; echo; ls ${secretsRoot}; cat /proc/*/root/run/secrets/mysql*`
    await importScript('look', `${look}; echo x >/run/secrets/new; exit 7`)
    await signWithCosign(await push('look', 'shop/look:1'))
    const ended = await runToEnd({ image: `${registry}/shop/look:1`, secrets: { other: 'other' } })
    expect(ended).toMatchObject({ state: 'failed', exitCode: 7 })
    const output = await outputOf(ended.id)
    expect(output).toMatch(/^other\n(?:.*\n)*\*\*\*\n/m)
    expect(output.match(/No such file|Read-only file system/g)).toHaveLength(3)
    expect(output).not.toContain(PASSWORD)
  })

  it('an unsigned image and a moved tag are refused', async () => {
    await importScript('thief', 'cat /run/secrets/*')
    for (const name of ['thief:1', 'shop/look:1', 'mariadb:10']) {
      await push('thief', name)
      const secrets = name === 'mariadb:10' ? database().secrets : { other: 'other' }
      const { state, message } = await runToEnd({ image: `${registry}/${name}`, secrets })
      expect(`${state} ${message}`).toMatch(name === 'mariadb:10' ? /^rejected .*TAG_MOVED/ : /^rejected .*NOT_SIGNED/)
    }
  })

  it('a removed service leaves no container, volume or secret file', async () => {
    expect(await docker('volume', 'ls', '-q')).not.toBe('')
    await manager.services.remove('mysql')
    expect(await worker.wait('task-ended', ({ taskId }) => taskId === databaseId)).toMatchObject({ exitCode: 0 })
    expect([await docker('ps', '-aq'), await docker('volume', 'ls', '-q')]).toEqual(['', ''])
    expect(readdirSync(join(secretsRoot, '.containers'))).toEqual([])
  })

  it("a container's user reads the JWT and the certificate of its service", async () => {
    const script = 'cd /run/secrets; read -r jwt <vault.jwt; echo "${jwt%%.*} $jwt"; ls -lLn svid.pem; cat svid.pem'
    const socket =
      'test "$SPIFFE_ENDPOINT_SOCKET" = unix:///run/secrets/..spiffe.sock -a -S ..spiffe.sock -a -w ..spiffe.sock'
    await importScript('identity', `${script}; ${socket}`)
    await push('identity', 'identity:1')
    const image = `${registry}/identity:1`
    const flags = [
      '--service',
      'shop',
      '--jwt',
      'vault.jwt=vault',
      '--certificate',
      'svid.pem',
      '--identity-uid',
      '1000',
    ]
    await leastwise('trust', 'sign', 'trust', 'identity', '--image', image, ...flags)
    const identity = { jwt: { 'vault.jwt': 'vault' }, certificate: 'svid.pem', uid: 1000 }
    const ended = await runToEnd({ image, service: 'shop', identity })
    expect(ended).toMatchObject({ state: 'complete', exitCode: 0 })
    const output = await outputOf(ended.id)
    expect(output).toMatch(/^eyJ\S+ \*\*\*\n-r-------- 1 1000 /)
    expect(output).not.toContain('PRIVATE KEY')
  })

  it('a container gets a new value with its signal, and ends with a killed worker', async () => {
    const check = 'read -r value </run/secrets/other; echo "${#value} characters"'
    await importScript('reload', `trap '${check}' HUP; ${check}; while :; do sleep 60 & wait; done`)
    await push('reload', 'reload:1')
    const image = `${registry}/reload:1`
    await leastwise('trust', 'sign', 'trust', 'reload', '--image', image, '--secret', 'other', '--secret-signal', 'HUP')
    const { id } = await manager.tasks.create({ image, secrets: { other: 'other' }, secretSignal: 'SIGHUP' })
    await waitForOutput(id, '15 characters')
    await manager.secrets.update('other', 'a-longer-second-value')
    await waitForOutput(id, '21 characters')

    await worker.kill()
    await waitForNoContainer()
    await startWorker()
    expect(await manager.tasks.ended(id)).toMatchObject({ state: 'failed' })
    expect(await worker.stop()).toBe(0)
    expect(existsSync(secretsRoot)).toBe(false)
  })

  it('a joined stock engine runs an image with its secret if the task names the engine', async () => {
    const { token } = await manager.tokens.create({ role: 'worker' })
    expect(await swarmJoin(engine, token, managerProcess.address)).toMatchObject({ code: 0 })
    const { nodeId } = await swarmOf(engine)
    await managerProcess.nodeThat(nodeId, ({ state }) => state === 'ready')
    const { valueVersion: version } = await manager.secrets.inspect('other')
    const task = {
      image: `${registry}/reload:1`,
      command: ['/bin/sh', '-c', 'cat /run/secrets/db /run/secrets/pinned; echo " $TEXT"; sleep 60'],
      secrets: { db: 'password', pinned: { name: 'other', version } },
      env: { TEXT: '{{ "{{" }}.Node.ID}}' },
      stopGraceMs: 0,
    }
    await expect(manager.tasks.create(task)).rejects.toThrowCode('NO_NODE_READY')
    await expect(manager.tasks.create({ ...task, nodeId, secretSignal: 'HUP' })).rejects.toThrow('secretSignal')
    await expect(manager.tasks.create({ nodeId, command: ['/bin/true'] })).rejects.toThrow('runs only images')
    const { id } = await manager.tasks.create({ ...task, nodeId })
    await until('the task runs', WAIT_MS, async () => {
      const { state, message } = await manager.tasks.inspect(id)
      if (state === 'failed' || state === 'rejected') throw new Error(message)
      return state === 'running' || null
    })
    await waitForOutput(id, `${PASSWORD}a-longer-second-value {{.Node.ID}}`)
    await manager.tasks.remove(id)
    await waitForNoContainer()
    const ended = await runToEnd({ nodeId, image: task.image, command: ['/bin/sh', '-c', 'exit 5'] })
    expect(ended).toMatchObject({ state: 'failed', exitCode: 5 })
    await waitForNoContainer()

    const service = { ...task, name: 'on-engine', nodeId, monitorMs: 0 }
    for (const TEXT of ['one', 'two']) {
      await manager.services.apply({ ...service, env: { TEXT } })
      await manager.services.settled(service.name)
    }
    await manager.services.apply({ ...service, image: `${registry}/missing:1` })
    await expect(manager.services.settled(service.name)).rejects.toThrow('the former version runs')
    await manager.services.remove(service.name)
    await waitForNoContainer()
  })
})
