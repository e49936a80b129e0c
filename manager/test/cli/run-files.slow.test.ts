import { execFileSync } from 'node:child_process'
import { chmodSync, existsSync, readdirSync, readFileSync, statSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:net'
import { join } from 'node:path'
import { createUnlockKey, openManager, restoreManager } from 'leastwise'
import { describe, expect, it } from 'vitest'
import { createJwtSigner, jobClaims, podClaims } from '../../../test/support/jwt-issuer.ts'
import { until } from '../../../test/support/until.ts'
import { operate } from '../cluster/support/operator-command.ts'
import { memoryDir, openRunCluster, sh, startCommand } from '../cluster/support/run-support.ts'

const RELOADING = `cd "$LEASTWISE_SECRETS_DIR"; trap 'echo has $(cat *)' HUP; sleep 600 & echo "ready $LEASTWISE_SECRETS_DIR"; while :; do wait; done`

const failure = (code: number, text: string) => ({ code, stdout: '', stderr: expect.stringContaining(text) as string })

async function untilContent(path: string, content: string): Promise<void> {
  await until(`${content} in ${path}`, () => existsSync(path) && readFileSync(path, 'utf8') === content)
}

/** Takes the place of a manager, and ends that many connections at once. */
async function dropConnections(address: string, count: number): Promise<void> {
  let left = count
  await using server = createServer((socket) => {
    left -= 1
    socket.destroy()
  })
  server.listen(Number(address.split(':')[1]), '127.0.0.1')
  await until('the attempts of the node', () => left <= 0)
}

describe('the secrets of leastwise run', { timeout: 90_000 }, () => {
  it('become only the files, templates and variables that the command line names', async () => {
    const { run, manager, root } = await openRunCluster()
    await manager.secrets.import('LD_PRELOAD=other\nOdd=/run/secrets/a"b', { grant: { zone: 'api' } })
    writeFileSync(join(root, 'app.json'), '\ufeff{"key":"{{ key }}"}')
    const { ended } = run(
      ...['--secret', 'db', '--secret', 'source=Odd,target=key', '--template', join(root, 'app.json')],
      ...['--env', 'ODD={{ key }}', '--env', 'DB_FILE=/run/secrets/db'],
      ...sh('cd "$LEASTWISE_SECRETS_DIR"; echo * "$ODD" $LD_PRELOAD $(stat -fc %T .); cat "$DB_FILE" app.json'),
    )
    const stdout = 'app.json db key /run/secrets/a"b tmpfs\namber{"key":"/run/secrets/a\\"b"}'
    expect(await ended).toEqual({ code: 0, stdout, stderr: '' })
  })

  it('follow a rotation with a signal, and a revoked grant stops the program', async () => {
    const { run, manager } = await openRunCluster()
    const { ended, printed } = run('--secret', 'db', '--secret-signal', 'HUP', ...sh(RELOADING))
    const [directory = ''] = await printed(/ready (\S+)/)
    const change = async () => await untilContent(join(directory, 'db.next'), 'birch')
    const { rotation } = await manager.secrets.rotate('db', { value: 'birch', change })
    expect(rotation).toEqual({ value: 'new', unconfirmed: [] })
    await printed(/has birch\n/)
    await manager.secrets.revoke('db', { zone: 'api' })
    expect(await ended).toMatchObject({
      code: 125,
      stderr: expect.stringContaining('SECRET_NOT_GRANTED: db') as string,
    })
    expect(existsSync(directory)).toBe(false)
  })

  it('do not count as taken up while the program has the former value in a variable', async () => {
    const { run, manager } = await openRunCluster()
    await manager.secrets.import('other=one', { grant: { zone: 'api' } })
    const flags = ['--secret', 'db', '--secret', 'other', '--env', 'DB={{ db }}', '--secret-signal', 'HUP']
    await run(...flags, ...sh(RELOADING)).printed(/ready/)
    const takers = (name: string) => manager.secrets.inspect(name).versions[0]?.taken.length
    await until('the first value is taken up', () => takers('db') === 1)
    await manager.secrets.update('db', 'birch')
    await manager.secrets.update('other', 'two')
    await until('the new value is taken up', () => takers('other') === 1)
    expect(takers('db')).toBe(0)
  })

  it('are kept in --secrets without a program, beside the other files there', async () => {
    const { run, manager, commandOf } = await openRunCluster()
    const directory = memoryDir()
    const [file, flags] = [join(directory, 'db'), ['--secrets', directory, '--secret', 'source=db,mode=0444']]
    chmodSync(directory, 0o3777)
    writeFileSync(join(directory, 'mine'), 'kept')
    const first = run(...flags)
    await untilContent(file, 'amber')
    expect([file, join(directory, '..run')].map((path) => statSync(path).mode & 0o777)).toEqual([0o444, 0o711])
    expect(await startCommand(commandOf(flags, 'other')).ended).toEqual(failure(125, 'ALREADY_RUNNING'))
    first.child.kill('SIGKILL')
    await until('the wipe', () => !existsSync(join(directory, '..run.alive')) && !existsSync(file))

    const second = run(...flags)
    await untilContent(file, 'amber')
    await manager.secrets.update('db', 'birch')
    await untilContent(file, 'birch')
    execFileSync('sh', ['-c', 'chmod -R u+w ..run; rm -r ..run'], { cwd: directory })
    await untilContent(file, 'birch')
    second.child.kill('SIGTERM')
    expect(await second.ended).toMatchObject({ code: 0, stdout: '' })
    expect(readdirSync(directory)).toEqual(['mine'])
  })

  it('are in a new --secrets that a strict umask does not close, and come back after a deletion', async () => {
    const { commandOf } = await openRunCluster()
    const parent = join(memoryDir(), 'services')
    const directory = join(parent, 'shop')
    const file = join(directory, 'db')
    const flags = ['--secrets', directory, '--secret', 'source=db,mode=0444']
    startCommand(['sh', '-c', 'umask 077; exec "$@"', 'sh', ...commandOf(flags)])
    await untilContent(file, 'amber')
    for (const deletion of ['rm shop/*', 'chmod -R u+w shop; mv shop old; rm -r old']) {
      execFileSync('sh', ['-c', deletion], { cwd: parent })
      await untilContent(file, 'amber')
      const modes = [parent, directory, join(directory, '..run'), file].map((path) => statSync(path).mode & 0o777)
      expect(modes).toEqual([0o755, 0o755, 0o711, 0o444])
    }
  })

  it('stay while the manager is away, and follow it after its restart', async () => {
    const { run, manager, root } = await openRunCluster()
    const { printed, child, ended } = run('--secret', 'db', '--secret-signal', 'HUP', ...sh(RELOADING))
    const [[directory = ''], listen] = [await printed(/ready (\S+)/), manager.address]
    await manager.close()
    await dropConnections(listen, 6)
    expect(readFileSync(join(directory, 'db'), 'utf8')).toBe('amber')
    await using restarted = await openManager({ directory: join(root, 'manager'), listen })
    await restarted.secrets.update('db', 'birch')
    await printed(/has birch/)
    child.kill('SIGTERM')
    expect((await ended).stderr.match(/disconnected +code=MANAGER_UNREACHABLE/g)).toHaveLength(1)
  })

  it('stay while the node of a rule joins a restored manager again', async () => {
    const { commandOf, manager, root, nodeId } = await openRunCluster()
    const [{ keys, sign }, issuer, file] = [createJwtSigner(), 'https://127.0.0.1:1', join(root, 'jwt')]
    const rule = { name: 'pods', issuer, kubernetes: 'jobs/runner', keys, zone: 'api' }
    const { cluster, audience } = await manager.joinRules.create(rule)
    await manager.identities.grant({ service: 'shop', zone: 'api' })
    const [unlockKey, directory, listen] = [createUnlockKey(), join(root, 'restored'), manager.address]
    await manager.autolock.on({ unlockKey })
    const { file: backup, digest } = await manager.backup(join(root, 'backup'))
    writeFileSync(file, sign({ ...jobClaims(issuer, audience, Date.now()), ...podClaims('p1') }))
    const flags = ['--rule', 'pods', '--cluster', cluster, '--jwt-file', file, '--secret', 'db', '--service', 'shop']
    const program = ['--secret-signal', 'HUP', ...sh(RELOADING.replace('cat *', 'cat db'))]
    const { printed, ended } = startCommand([...commandOf([]).slice(0, -2), ...flags, ...program])
    await printed(/ready/)
    const former = nodeId()
    await manager.close()
    await restoreManager({ file: backup, digest, unlockKey, directory })
    await using restored = await openManager({ directory, unlockKey, listen })
    const { id } = await until('the new node', () => restored.nodes.list({ role: 'worker', state: 'ready' })[0] ?? null)
    const { rotation } = await restored.secrets.rotate('db', {
      value: 'birch',
      change: async () => await Promise.resolve(),
    })
    expect([id === former, rotation]).toEqual([false, { value: 'new', unconfirmed: [] }])
    await printed(/has birch/)
    await restored.identities.revoke({ service: 'shop', zone: 'api' })
    expect(await ended).toMatchObject({ code: 125, stderr: expect.stringContaining('IDENTITY_NOT_GRANTED') as string })
  })

  it('reach a node that joins by a rule, until that node is removed', async () => {
    const { commandOf, manager, root, nodeId } = await openRunCluster()
    const [{ keys, sign }, issuer, file] = [createJwtSigner(), 'https://127.0.0.1:1', join(root, 'jwt')]
    const rule = { name: 'pods', issuer, kubernetes: 'jobs/runner', keys, zone: 'api' }
    const { cluster, audience } = await manager.joinRules.create(rule)
    writeFileSync(file, sign({ ...jobClaims(issuer, audience, Date.now()), ...podClaims('p1') }))
    const flags = ['--rule', 'pods', '--cluster', cluster, '--jwt-file', file, '--secret', 'db', ...sh(RELOADING)]
    const withoutToken = commandOf([]).slice(0, -2)
    const { printed, ended } = startCommand([...withoutToken, ...flags])
    await printed(/ready/)
    await manager.nodes.evict(nodeId())
    expect(await ended).toMatchObject({ code: 125, stderr: expect.stringContaining('IDENTITY_LOST') as string })
  })

  it('can be sealed, and are then shared only with a process that has the reader key and the same source', async () => {
    const { run, manager, root } = await openRunCluster()
    const [trust, data] = [join(root, 'trust'), ['--data', join(root, 'manager')]]
    expect(await operate(['trust', 'init', trust, '--zone', 'api', ...data])).toMatchObject({ code: 0 })
    expect(await operate(['secret', 'seal', 'pay', '--trust', trust, ...data], 'heron')).toMatchObject({
      code: 0,
    })
    await manager.secrets.grant('pay', { zone: 'api' })
    const flags = ['--reader-key-file', join(trust, 'api.reader.key'), '--secret', 'pay']
    expect(await run(...flags, ...sh('cat "$LEASTWISE_SECRETS_DIR/pay"')).ended).toEqual({
      code: 0,
      stdout: 'heron',
      stderr: '',
    })
    await run(...flags, ...sh(RELOADING)).printed(/ready/)
    const show = sh('cat "$LEASTWISE_SECRETS_DIR/pay"')
    expect(await run(...flags, ...show).ended).toMatchObject({ code: 0, stdout: 'heron' })
    expect(await run('--secret', 'pay', ...show).ended).toEqual(failure(125, 'ALREADY_RUNNING'))
  })

  it('must all be there, or no program starts and a code says why', async () => {
    const { run, manager } = await openRunCluster()
    const program = sh('echo started')
    expect(await run('--secret', 'db', '--secret', 'no', ...program).ended).toEqual(
      failure(125, 'SECRET_NOT_GRANTED: no'),
    )
    expect(await run('--service', 'shop', ...program).ended).toEqual(failure(125, 'IDENTITY_NOT_GRANTED'))
    expect(await run('--', '/no/program').ended).toEqual(failure(127, 'PROGRAM_NOT_STARTED'))
    await manager.secrets.update('db', 'x'.repeat(200_000))
    expect(await run('--secret', 'db', '--env', 'DB={{ db }}', ...program).ended).toEqual(failure(126, 'E2BIG'))
    const listen = manager.address
    await manager.close()
    expect(await run('--secret', 'db', ...program).ended).toEqual(failure(125, 'give --wait-for-manager'))
    const waiting = run('--wait-for-manager', '1h', ...program)
    await dropConnections(listen, 4)
    waiting.child.kill('SIGTERM')
    expect(await waiting.ended).toMatchObject({ code: 143, stdout: '' })
  })

  it.each([
    ['', 'give a program'],
    ['true', 'put the program after --'],
    ['--jwt a=b -- true', '--jwt needs --service'],
    ['--secrets files --env A=b', '--env needs a program'],
    ['--secret source=db,version=1 -- true', 'leave version out'],
    ['--secret source=db,target=..run -- true', 'two dots'],
  ])('are refused for the command line "%s"', async (line, text) => {
    const words = `run --data none --join 127.0.0.1:1 ${line}`.trim().split(' ')
    expect(await operate(words)).toMatchObject(failure(2, text))
  })
})
