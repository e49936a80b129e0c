import { once } from 'node:events'
import { existsSync, readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:net'
import { join } from 'node:path'
import { openManager } from 'leastwise'
import { describe, expect, it, onTestFinished } from 'vitest'
import { createJwtSigner, jobClaims } from '../../../test/support/jwt-issuer.ts'
import { until } from '../../../test/support/until.ts'
import { runJwtCommand } from '../../packages/cli/src/flags/joining/jwt-command.ts'
import { openRunCluster, sh, startCommand } from '../cluster/support/run-support.ts'

const RELOADING = `cd "$LEASTWISE_SECRETS_DIR"; trap 'echo "has $(cat db)"' HUP; sleep 600 & echo "ready $LEASTWISE_SECRETS_DIR"; while :; do wait; done`
const SERVICE = ['--secret', 'db', '--secret-signal', 'HUP', ...sh(RELOADING)]
const failure = (text: string) => ({ code: 125, stdout: '', stderr: expect.stringContaining(text) as string })

describe('several processes of leastwise run with one directory', { timeout: 90_000 }, () => {
  it('start together as one node, and each gets only its own files', async () => {
    const { run, manager } = await openRunCluster()
    await manager.secrets.import('key=birch', { grant: { zone: 'api' } })
    const list = sh('cd "$LEASTWISE_SECRETS_DIR"; echo * $(cat *)')
    const ends = await Promise.all(['db', 'key', 'no'].map(async (name) => await run('--secret', name, ...list).ended))
    expect(ends).toEqual([
      { code: 0, stdout: 'db amber\n', stderr: '' },
      { code: 0, stdout: 'key birch\n', stderr: '' },
      failure('SECRET_NOT_GRANTED: no'),
    ])
    expect(manager.nodes.list({ role: 'worker' })).toHaveLength(1)
  })

  it('hold a rotation up until the slowest program has the value or has ended', async () => {
    const { run, manager } = await openRunCluster()
    await manager.secrets.import('key=birch\nown=elm', { grant: { zone: 'api' } })
    const service = run('--secret', 'own', ...SERVICE)
    await service.printed(/ready/)
    const job = run('--secret', 'db', '--secret', 'key', '--env', 'DB={{ db }}', ...sh('echo "$DB"; read -r line'))
    await job.printed(/amber/)
    const rotate = async (name: string) =>
      await manager.secrets.rotate(name, { value: 'cedar', change: async () => await Promise.resolve() })
    const rotation = rotate('db')
    await service.printed(/has cedar/)
    // Only the service has this secret. Its rotation takes the same steps later, and still ends first.
    expect(await Promise.race([rotation, rotate('own')])).toMatchObject({ name: 'own' })
    job.child.stdin.end('\n')
    for (const { rotation: end } of [await rotation, await rotate('key')])
      expect(end).toEqual({ value: 'new', unconfirmed: [] })
  })

  it('keep their files when the first one is killed in an outage, and follow the manager afterwards', async () => {
    const { run, manager, root, nodeId } = await openRunCluster()
    await manager.identities.grant({ service: 'shop', zone: 'api' })
    const first = run(...SERVICE)
    await first.printed(/ready/)
    const others = [run(...SERVICE), run('--service', 'shop', ...SERVICE)]
    const directories = await Promise.all(others.map(async ({ printed }) => (await printed(/ready (\S+)/)).join()))
    const [id, listen] = [nodeId(), manager.address]
    await manager.close()
    await first.printed(/disconnected/)
    first.child.kill('SIGKILL')
    await first.ended
    expect(await run(...SERVICE).ended).toEqual(failure('MANAGER_UNREACHABLE'))
    expect(directories.map((path) => readFileSync(join(path, 'db'), 'utf8'))).toEqual(['amber', 'amber'])
    await using again = await openManager({ directory: join(root, 'manager'), listen })
    await again.secrets.update('db', 'birch')
    for (const { printed } of others) await printed(/has birch/)
    await again.nodes.evict(id)
    for (const { ended } of others)
      expect(await ended).toMatchObject({ code: 125, stderr: expect.stringContaining('NODE_EVICTED') as string })
    expect(directories.filter((path) => existsSync(path))).toEqual([])
  })

  it('warn while another one runs the same program with the same arguments, and leave no socket behind', async () => {
    const { run, root } = await openRunCluster()
    const start = async (word = 'ready') => {
      const job = run(...sh(`echo ${word}; read -r line`))
      await job.printed(new RegExp(word))
      return job
    }
    const errorsOf = async ({ child, ended }: Awaited<ReturnType<typeof start>>): Promise<string> => {
      child.stdin.end('\n')
      return (await ended).stderr
    }
    const warning = /^leastwise: warning: the same program .* --wait-for-directory 1s\n$/
    const [other, first, second] = [await start('other'), await start(), await start()]
    expect(await errorsOf(first)).toBe('')
    // The second one still runs.
    expect(await errorsOf(await start())).toMatch(warning)
    second.child.kill('SIGKILL')
    expect((await second.ended).stderr).toMatch(warning)
    expect([await errorsOf(await start()), await errorsOf(other)]).toEqual(['', ''])
    expect(readdirSync(join(root, 'node')).filter((name) => name.endsWith('.sock'))).toEqual([])
  })

  it('take turns with --wait-for-directory, and are refused beside one that leaves at its end', async () => {
    const { run } = await openRunCluster()
    const first = run(...sh('echo ready; read -r line'))
    await first.printed(/ready/)
    expect(await run('--leave-on-stop', '--', 'true').ended).toEqual(failure('ALREADY_RUNNING'))
    const second = run('--wait-for-directory', '1m', '--', 'true')
    expect(await run('--wait-for-directory', '3s', '--', 'true').ended).toEqual(failure('ALREADY_RUNNING'))
    expect(second.child.exitCode).toBeNull()
    first.child.stdin.end('\n')
    expect(await second.ended).toMatchObject({ code: 0 })
  })
})

describe('the start of leastwise run', { timeout: 90_000 }, () => {
  it('fails at the end of its wait if the manager is silent, with an identity and without one', async () => {
    const { commandOf, manager } = await openRunCluster()
    const start = (data: string) => startCommand(commandOf(['--wait-for-manager', '5s', '--', 'true'], data)).ended
    await start('joined')
    const port = Number(manager.address.split(':')[1])
    await manager.close()
    const silent = createServer((socket) => socket.resume().on('error', () => undefined))
    onTestFinished(() => void silent.close())
    await once(silent.listen(port, '127.0.0.1'), 'listening')
    expect(await Promise.all([start('joined'), start('new')])).toEqual(Array(2).fill(failure('none has answered')))
  })

  it('joins with the output of --jwt-command, which it repeats within its wait', async () => {
    const { commandOf, manager, root } = await openRunCluster()
    const [{ keys, sign }, issuer, file] = [createJwtSigner(), 'https://127.0.0.1:1', join(root, 'answer')]
    const rule = { name: 'vms', issuer, githubRepositoryId: '4711', keys, zone: 'api' }
    const { cluster, audience } = await manager.joinRules.create(rule)
    const command = `test "$LEASTWISE_AUDIENCE" = ${audience} && cat '${file}'`
    const flags = ['--rule', 'vms', '--cluster', cluster, '--jwt-command', command, '--secret', 'db']
    const start = (...more: string[]) =>
      startCommand([...commandOf([]).slice(0, -2), ...flags, ...more, ...sh('cat "$LEASTWISE_SECRETS_DIR/db"')])
    expect(await start().ended).toEqual(failure('JOIN_JWT_UNUSABLE: --jwt-command has ended with the code 1'))
    const waiting = start('--wait-for-manager', '1m')
    await waiting.printed(/join-failed +code=JOIN_JWT_UNUSABLE/)
    writeFileSync(file, JSON.stringify({ access_token: sign(jobClaims(issuer, audience, Date.now())) }, null, 2))
    expect(await waiting.ended).toMatchObject({ code: 0, stdout: 'amber' })
  })
})

describe('--jwt-command', () => {
  it('gives its output although a process that it has left behind keeps the pipe open', async () => {
    const pid = Number(await runJwtCommand('sleep 60 2>/dev/null & echo $!', 'audience'))
    expect(process.kill(pid)).toBe(true)
  }, 40_000)

  it('is named in the error if it prints nothing', async () => {
    await expect(runJwtCommand('echo', 'audience')).rejects.toThrow('--jwt-command has printed nothing')
  })
})

it('leastwise run prints nothing at a renewal of its node', async () => {
  const { run, manager } = await openRunCluster()
  const { printed, child, ended } = run(...sh('echo ready; read -r line'))
  await printed(/ready/)
  await manager.root.rotate()
  await manager.root.rotated()
  child.stdin.end('\n')
  expect(await ended).toEqual({ code: 0, stdout: 'ready\n', stderr: '' })
}, 90_000)

it('--bundle of leastwise run needs no service, and follows each rotation of the keys', async () => {
  const { run, manager } = await openRunCluster()
  await manager.identities.grant({ service: 'shop', zone: 'web' })
  const { printed } = run('--bundle', 'ca.pem', '--env', 'CA=/run/secrets/ca.pem', ...sh('echo "at $CA"; sleep 600'))
  const path = (await printed(/at (.+)\n/)).join()
  const first = readFileSync(path, 'utf8')
  await manager.oidc.rotate()
  const { pem } = await manager.ca.tasks()
  expect(pem).not.toBe(first)
  await until('the new bundle', () => readFileSync(path, 'utf8') === pem)
}, 90_000)
