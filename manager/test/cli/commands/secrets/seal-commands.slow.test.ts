import { spawnSync } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { chmodSync, readdirSync, readFileSync, statSync, writeFileSync } from 'node:fs'
import { connect, createServer } from 'node:net'
import { join, resolve } from 'node:path'
import { openManager, openNode } from 'leastwise'
import { openAgent } from 'leastwise/agent'
import { connectManager } from 'leastwise/operator'
import { describe, expect, it, onTestFinished } from 'vitest'
import { createAgeKey } from '../../../../../blocks/trust/src/node/sealed/age.ts'
import { scanDirectories } from '../../../../../examples/sdk-demo/byte-scan.ts'
import { createSealingZone } from '../../../../../test/blocks/trust/sealing-support.ts'
import { requires } from '../../../../../test/support/probes.ts'
import { tempDir } from '../../../../../test/support/temp-dir.ts'
import { until } from '../../../../../test/support/until.ts'
import { memoryHolds } from '../../../../examples/demo/process-memory.ts'
import { operatorSocketPath } from '../../../../packages/contract/src/index.ts'
import { run, Sandbox } from '../../../cluster/support/cluster-processes.ts'
import { answerOf, operate, refusalCode } from '../../../cluster/support/operator-command.ts'
import { MockEngine, mockDigestOf } from '../../../support/mock-engine.ts'

const COMMAND = resolve(import.meta.dirname, '../../../../packages/cluster/src/leastwise.js')
const succeed = async (...given: Parameters<typeof operate>): Promise<string> => {
  const { code, stdout, stderr } = await operate(...given)
  expect(code, stderr).toBe(0)
  return stdout
}

/** Opens a manager and an agent that watches the sealed secret `db`. */
async function openCluster() {
  const [zone, data] = [await createSealingZone(), join(tempDir(), 'manager')]
  const manager = await openManager({ directory: data, listen: '127.0.0.1:0', trustPublic: zone.published })
  onTestFinished(manager.close)
  const flags = ['--data', data, '--trust', zone.directory, '--zone', 'pay']
  const secret = async (words: readonly string[], input = '') => await succeed(['secret', ...words, ...flags], input)
  const refusal = async (words: readonly string[], input = '') =>
    refusalCode(await operate(['secret', ...words, ...flags, '--json'], input))
  await secret(['seal', 'db'], 'one')
  await manager.secrets.grant('db', { zone: 'pay' })
  const joining = async () => ({
    directory: join(tempDir(), 'node'),
    managers: [manager.address],
    token: (await manager.tokens.create({ role: 'worker', zone: 'pay' })).token,
    readerKey: zone.readerKey,
  })
  /** Returns the value that a new node gets. */
  const read = async (): Promise<string> => {
    await using agent = await openAgent(await joining())
    return String(await agent.secrets.get('db'))
  }
  return { ...zone, data, manager, flags, secret, refusal, joining, read }
}

describe('the commands for sealed secrets', requires('tmpfs'), () => {
  // Without root, a machine may allow no isolation, and the worker then starts no program.
  it(
    "a program gets the value, and the manager's files, memory and answers do not have it",
    requires('root'),
    async () => {
      await using box = new Sandbox()
      const [trust, keyFile, template] = [box.path('trust'), box.path('pay.key'), box.path('app.yaml')]
      const [value, plain] = [randomBytes(16).toString('hex'), randomBytes(16).toString('hex')]
      await succeed(['trust', 'init', trust])
      await succeed(['trust', 'zone', trust, 'pay', '--rescue', (await createAgeKey()).recipient])
      spawnSync('/bin/sh', [
        '-c',
        'umask 022; "$@" > "$0"',
        keyFile,
        process.execPath,
        COMMAND,
        'trust',
        'reader',
        'add',
        trust,
        'pay',
        'pool-1',
      ])
      expect(statSync(keyFile).mode & 0o777).toBe(0o600)
      const manager = await box.manager('manager', '127.0.0.1:0', { more: ['--trust-public', join(trust, 'public')] })
      answerOf(await manager.operate(['secret', 'seal', 'db', '--trust', trust, '--zone', 'pay'], value))
      answerOf(await manager.operate(['secret', 'create', 'plain'], plain))
      writeFileSync(template, 'password: {{ db }}\n')
      const work = [
        '--template',
        template,
        '--zone',
        'pay',
        '--',
        '/bin/sh',
        '-c',
        `cat ${keyFile}; rev "$LEASTWISE_SECRETS_DIR/app.yaml"`,
      ]
      expect(await succeed(['trust', 'sign', trust, 'bill', '--sealed', 'db', ...work])).not.toContain('not signed')
      expect(await succeed(['trust', 'ls', trust])).toContain('--sealed source=db --zone pay')

      const { token } = answerOf<{ token: string }>(
        await manager.operate(['token', 'create', 'worker', '--zone', 'pay']),
      )
      const worker = await box.worker(manager, 'worker', { token, more: ['--reader-key-file', keyFile] })
      const ran = await manager.operate(['task', 'run', '--wait', '--secret', 'db', ...work])
      const reversed = Buffer.from(value).reverse()
      await until('the output at the worker', () => worker.process.stderr().includes(String(reversed)))
      expect(worker.process.stderr()).toContain('Permission denied')
      expect([ran.code, ran.stdout.includes(String(reversed))]).toEqual([0, false])

      const zoneKeyStart = Buffer.from('AGE-SECRET-KEY-1')
      const needles = [Buffer.from(value), reversed, zoneKeyStart].map((bytes) => ({ name: String(bytes), bytes }))
      expect(scanDirectories([manager.data, worker.data, join(trust, 'public')], needles).findings).toEqual([])
      // The manager holds each value of its log in memory, so the plain value shows that this search works.
      const { pid } = manager.process
      if (memoryHolds(pid, Buffer.from(plain)) !== null) {
        const identity = Buffer.from(readFileSync(keyFile, 'utf8').trim().slice(-40))
        expect(
          [Buffer.from(plain), Buffer.from(value), reversed, identity].map((bytes) => memoryHolds(pid, bytes)),
        ).toEqual([true, false, false, false])
      }
      const inWords = async (...words: readonly string[]) => await succeed([...words, '--data', manager.data])
      expect(await inWords('secret', 'ls')).toMatch(/SEALED\n.* db .* yes\n.* plain .* no\n/)
      expect(await inWords('secret', 'explain', 'db')).not.toContain(manager.nodeId)
      expect(await inWords('node', 'blast-radius', manager.nodeId)).toMatch(/secret db +it is sealed.* not needed/)
    },
  )

  it('a worker refuses a key file that is damaged, or that tasks could read, before it joins', async () => {
    const [{ readerKey }, directory] = [await createSealingZone(), tempDir()]
    const keyFile = join(directory, 'pay.key')
    const start = async () =>
      refusalCode(
        await run([
          'worker',
          '--data',
          join(directory, 'w'),
          '--join',
          '127.0.0.1:1',
          '--reader-key-file',
          keyFile,
          '--json',
        ]),
      )
    writeFileSync(keyFile, readerKey.slice(0, -9), { mode: 0o600 })
    expect(await start()).toBe('READER_KEY_INVALID')
    writeFileSync(keyFile, readerKey)
    for (const path of [directory, keyFile]) chmodSync(path, 0o755)
    expect(await start()).toBe('USAGE')
  })

  it('seal, rollback, reader rm and seal --again bring each signed value to the nodes', async () => {
    const { secret, refusal, read, directory, publisher, manager, data, flags } = await openCluster()
    expect(await secret(['seal', 'db'], 'two')).toMatch(/db {2}version 2 {2}sealed/)
    expect([await secret(['seal', 'db'], 'two'), await read()]).toEqual([expect.stringContaining('version 2'), 'two'])
    expect(refusalCode(await operate(['secret', 'rollback', 'db', '--data', data, '--json']))).toBe('SECRET_SEALED')
    await secret(['rollback', 'db'])
    expect(await read()).toBe('one')

    await publisher.addReader({ zone: 'pay', name: 'stolen' })
    expect(await succeed(['trust', 'reader', 'rm', directory, 'pay', 'stolen'])).toMatch(
      /secret seal --again[^]*zone pay: db; change each value/,
    )
    await secret(['seal', '--again'])
    expect(await read()).toBe('one')
    expect(await succeed(['trust', 'status', directory])).toMatch(/pay +pool +db/)

    await manager.secrets.create({ name: 'plain', value: 'x' })
    expect([
      await refusal(['seal', 'plain'], 'y'),
      await refusal(['seal', 'new']),
      await refusal(['seal']),
      await refusal(['seal', 'none', '--again']),
    ]).toEqual(['USAGE', 'SEALED_VALUE_SIZE', 'USAGE', 'NOT_FOUND'])
    expect((await publisher.status()).zones?.[0]?.secrets).toEqual(['db'])
    expect(await secret(['seal', 'plain', '--replace'], 'y')).toContain('sealed')

    await manager.secrets.create({ name: 'api', value: 'x' })
    for (const name of ['api', 'db']) await publisher.seal({ zone: 'pay', name, value: 'three' })
    const again = await operate(['secret', 'seal', '--again', ...flags])
    expect([again.code, again.stderr, await read()]).toEqual([2, expect.stringContaining('secret api'), 'three'])
  })

  it('secret seal --replace signs nothing if the secret with the other spelling is in use', async () => {
    const { manager, published, refusal, secret, read } = await openCluster()
    const readPublication = () =>
      readdirSync(published, { recursive: true, withFileTypes: true })
        .filter((entry) => entry.isFile())
        .map(({ parentPath, name }) => [name, readFileSync(join(parentPath, name), 'base64')])
    const before = readPublication()
    expect(await refusal(['seal', 'DB', '--replace'], 'two')).toBe('SECRET_IN_USE')
    expect(readPublication()).toEqual(before)
    expect(await read()).toBe('one')

    await secret(['seal', 'unused'], 'one')
    await secret(['seal', 'UNUSED', '--replace'], 'two')
    expect(manager.secrets.inspect('unused').name).toBe('UNUSED')
  })

  it('secret rotate signs both values, and then only the one that stays', async () => {
    const { secret, flags, read, publisher, manager, joining, data } = await openCluster()
    await publisher.sign({ bill: { handler: 'bill', sealed: { db: 'db' }, zone: 'pay' } })
    await using agent = await openAgent(await joining())
    const [ofTask, ofAgent] = [[] as string[], [] as string[]]
    agent.run('bill', async (task) => {
      for await (const value of task.secrets.watch('db')) ofTask.push(String(value))
    })
    void (async () => {
      for await (const value of agent.secrets.watch('db')) ofAgent.push(String(value))
    })()
    await manager.tasks.create({ handler: 'bill', secrets: { db: 'db' } })
    await until('the first values', () => ofTask.length + ofAgent.length === 2)
    const rotating = async () => (await publisher.status()).zones?.[0]?.rotating

    expect((await operate(['secret', 'rotate', 'db', '--with', 'false', ...flags], 'dropped')).stderr).toContain(
      'ROTATION_STOPPED',
    )
    expect([String(await agent.secrets.get('db.next')), await rotating()]).toEqual(['dropped', ['db']])
    expect((await operate(['secret', 'rotate', 'db', '--back', '--data', data])).stderr).toContain('SECRET_SEALED')
    expect(await secret(['rotate', 'db', '--back'])).toContain('has its former value')
    expect(await secret(['rotate', 'db', '--with', 'true'], 'two')).toContain('has its new value')
    expect([ofTask, ofAgent, await rotating(), await read()]).toEqual([['one', 'two'], ['one', 'two'], [], 'two'])
  })

  it('a container gets a sealed value and each new one', async () => {
    const { secret, publisher, manager, joining } = await openCluster()
    const [engine, sha256] = [await MockEngine.start(), mockDigestOf('app').slice('sha256:'.length)]
    const image = `registry.test/app@sha256:${sha256}`
    engine.registry.set(`registry.test/app:sha256:${sha256}`, `sha256:${sha256}`)
    await publisher.sign({ 'registry.test/app:1': { image: { sha256, length: 3 }, sealed: { db: 'db' }, zone: 'pay' } })
    const delivered: string[] = []
    await using node = await openNode({
      ...(await joining()),
      containers: engine.socket,
      onEvent: (one) => {
        if (one.event === 'task-started') delivered.push(one.deliveredTo)
      },
    })
    await manager.tasks.create({ nodeId: node.id, image, secrets: { db: 'db' }, stopGraceMs: 0 })
    const file = join(await until('the container', () => delivered[0] ?? null), 'db')
    expect(readFileSync(file, 'utf8')).toBe('one')
    await secret(['seal', 'db'], 'two')
    await until('the new value', () => readFileSync(file, 'utf8') === 'two')
  })

  it('trust sign refuses a pattern, a missing zone, and --open-output without a sealed secret', async () => {
    const { directory, publisher } = await createSealingZone()
    const sign = async (...flags: readonly string[]) =>
      await operate(['trust', 'sign', directory, 'x', '--json', ...flags, '--', 'x'])
    for (const flags of [
      ['--sealed', 'db'],
      ['--open-output'],
      ['--zone', 'pay', '--sealed', 'db-*'],
      ['--zone', 'pay', '--sealed', 'db', '--secret', '*'],
    ])
      expect(refusalCode(await sign(...flags))).toBe('USAGE')
    answerOf(await sign('--zone', 'pay', '--sealed', 'source=db,target=password', '--secret', 'url', '--open-output'))
    expect((await publisher.list())[0]?.work).toEqual({
      command: ['x'],
      sealed: { password: 'db' },
      secrets: { url: 'url' },
      zone: 'pay',
      openOutput: true,
    })
  })

  it('a plain command or method sends no value for a sealed name', async () => {
    const { data, manager } = await openCluster()
    await manager.secrets.revoke('db')
    const [relayed, received] = [tempDir(), [] as Buffer[]]
    const relay = createServer((near) => {
      const far = connect(operatorSocketPath(data)).on('error', () => near.destroy())
      near.on('error', () => far.destroy()).on('data', (chunk: Buffer) => received.push(chunk))
      near.pipe(far).pipe(near)
    })
    await once(relay.listen(operatorSocketPath(relayed)), 'listening')
    onTestFinished(() => void relay.close())
    const [value, { id }] = ['plum-and-pepper', manager.secrets.inspect('db')]
    for (const [line, input, code] of [
      ['update DB', value, 'SECRET_SEALED'],
      [`update ${id}`, value, 'SECRET_SEALED'],
      ['rotate db --with true', value, 'SECRET_SEALED'],
      ['import - --prefix d', `A=1\r\n export B = "${value}"`, 'SECRET_SEALED'],
      ['create db --replace', value, 'SECRET_SEALED'],
      ['create db', value, 'SECRET_EXISTS'],
    ] as const)
      expect(refusalCode(await operate(['secret', ...line.split(' '), '--data', relayed, '--json'], input))).toBe(code)
    await using client = await connectManager({ directory: relayed })
    for (const call of [
      () => client.secrets.update('db', value),
      () => client.secrets.import(`DB=${value}`),
      () => client.secrets.create({ name: 'db', value, replace: true }),
      () => client.secrets.rotate('db', { value, change: () => Promise.resolve() }),
    ])
      await expect(call()).rejects.toThrowCode('SECRET_SEALED')
    await client.secrets.import('other=an-open-value')
    expect(['an-open-value', value].map((one) => Buffer.concat(received).includes(one))).toEqual([true, false])
  })

  it('a name keeps its spelling when the manager has lost the secret, and an id is not signed as a name', async () => {
    const { secret, refusal, manager, publisher, directory } = await openCluster()
    await secret(['seal', 'shop.SMTP_URL'], 'one')
    await secret(['seal', 'shop.smtp_url'], 'two')
    await secret(['rollback', 'shop.smtp_url'])
    await succeed(['trust', 'zone', directory, 'pay', '--replace'])
    await manager.secrets.remove('shop.smtp_url')
    await secret(['seal', '--again'])
    const { id, name } = manager.secrets.inspect('shop.smtp_url')
    expect([name, await refusal(['seal', id], 'x')]).toEqual(['shop.SMTP_URL', 'USAGE'])
    expect((await publisher.status()).zones?.[0]?.secrets).toEqual(['db', 'shop.smtp_url'])
  })

  it('trust zone --replace replaces the zone key, also with the same rescue key', async () => {
    const { secret, read, directory, rescue } = await openCluster()
    const file = (): string => readFileSync(join(directory, 'sealed/pay/db.age'), 'hex')
    const before = file()
    await succeed(['trust', 'zone', directory, 'pay', '--rescue', rescue.recipient])
    expect(file()).toBe(before)
    await succeed(['trust', 'zone', directory, 'pay', '--rescue', rescue.recipient, '--replace'])
    await secret(['seal', '--again'])
    expect([file() === before, await read()]).toEqual([false, 'one'])
    expect(refusalCode(await operate(['trust', 'zone', directory, 'web', '--replace', '--json']))).toBe('ZONE_UNKNOWN')
  })
})
