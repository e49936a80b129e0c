import { spawnSync } from 'node:child_process'
import { existsSync, readFileSync, statSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { openManager } from 'leastwise'
import { openAgent } from 'leastwise/agent'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { decrypt, decryptIdentity } from '../../../../../blocks/trust/src/node/sealed/age.ts'
import { copyData } from '../../../../../test/support/copy-data.ts'
import { requires } from '../../../../../test/support/probes.ts'
import { tempDir } from '../../../../../test/support/temp-dir.ts'
import { operate, refusalCode } from '../../../cluster/support/operator-command.ts'

async function succeed(line: string, input = ''): Promise<string> {
  const { code, stdout, stderr } = await operate(line.split(' '), input)
  expect([code, stderr.includes('warning') || stdout.includes('warning')], stdout + stderr).toEqual([0, false])
  return stdout
}
const refusal = async (line: string, input = ''): Promise<string> =>
  refusalCode(await operate([...line.split(' '), '--json'], input))

/** Runs `trust init --zone pay`, with the manager and the trust directory in variables. */
async function begin() {
  const [data, trust] = [join(tempDir(), 'manager'), join(tempDir(), 'trust')]
  const manager = await openManager({ directory: data, listen: '127.0.0.1:0' })
  onTestFinished(manager.close)
  vi.stubEnv('LEASTWISE_DATA', data)
  vi.stubEnv('LEASTWISE_TRUST', trust)
  onTestFinished(() => void vi.unstubAllEnvs())
  expect(await succeed('trust init --zone pay')).toContain(join(trust, 'pay.reader.key'))
  const openReader = async () => {
    const { token } = await manager.tokens.create({ role: 'worker', zone: 'pay' })
    const readerKey = readFileSync(join(trust, 'pay.reader.key'))
    const agent = await openAgent({ directory: join(tempDir(), 'node'), managers: [manager.address], token, readerKey })
    onTestFinished(agent.close)
    return agent
  }
  return { manager, trust, openReader }
}

describe('the first use of sealed secrets', () => {
  it('runs a signed definition as a task and as a service', async () => {
    const { manager, trust, openReader } = await begin()
    const template = join(tempDir(), 'app.json')
    writeFileSync(template, '{"password":"{{ key }}"}')
    await succeed('secret seal db', 'heron')
    await succeed(`trust sign bill --zone pay --sealed source=db,target=key --template ${template} --handler bill`)
    const [agent, seen] = [await openReader(), [] as string[]]
    agent.run('bill', (task) => void seen.push(`${String(task.spec)} ${String(task.secret('app.json'))}`))
    await expect.poll(() => manager.nodes.inspect(agent.id).runs?.handlers, { timeout: 30_000 }).toEqual(['bill'])
    await succeed('task run --signed bill --spec 1 --wait')
    await succeed(`service create --signed bill --spec 2 --trust ${trust}`)
    await expect
      .poll(() => seen.slice(0, 2), { timeout: 30_000 })
      .toEqual([1, 2].map((spec) => `${spec} {"password":"heron"}`))
    expect(manager.services.list().map(({ name }) => name)).toEqual(['bill'])
    expect([
      await refusal('task run --signed none'),
      await refusal('task run --signed bill --zone test'),
      await refusal('task run --signed bill --handler other'),
    ]).toEqual(['NOT_FOUND', 'USAGE', 'USAGE'])

    const rescue = /AGE-SECRET-KEY-1\w+/.exec(readFileSync(join(trust, 'pay.rescue.key'), 'utf8'))![0]
    const zoneKey = await decryptIdentity(rescue, readFileSync(join(trust, 'sealed/pay.age'), 'utf8'))
    expect(Buffer.from(await decrypt(zoneKey, readFileSync(join(trust, 'sealed/pay/db.age')))).toString()).toBe('heron')
    expect(statSync(join(trust, 'pay.rescue.key')).mode & 0o777).toBe(0o600)
  })

  it('names the version to which each rollback goes', async () => {
    await begin()
    for (const value of ['good', 'bad']) await succeed('secret seal db', value)
    for (const [from, version] of [
      [1, 3],
      [2, 4],
    ]) {
      const { stdout, stderr } = await operate(['secret', 'rollback', 'db'])
      expect(stdout).toMatch(new RegExp(`^\\w+  db  version ${version}\n$`))
      expect(stderr).toContain(`db has the value of version ${from} again`)
    }
  })

  it('seals an .env file, and sends no plain value for a name that the manager has lost', async () => {
    const { manager, openReader } = await begin()
    const line = 'secret import - --seal --prefix shop. --grant-zone pay --skip-empty --json'
    await succeed(line, 'SMTP_URL=one\nKEY=two')
    expect(JSON.parse(await succeed(line, 'SMTP_URL=one\nKEY=three\nNEW=4\nEMPTY='))).toEqual({
      created: ['shop.NEW'],
      updated: ['shop.KEY'],
      unchanged: ['shop.SMTP_URL'],
      skipped: ['EMPTY'],
    })
    await succeed('secret rollback shop.KEY')
    expect(await (await openReader()).secrets.env({ prefix: 'shop.' })).toEqual({
      SMTP_URL: 'one',
      KEY: 'two',
      NEW: '4',
    })
    expect(manager.secrets.list().map(({ sealed }) => sealed)).toEqual([true, true, true])

    await manager.secrets.revoke('shop.NEW')
    await manager.secrets.remove('shop.NEW')
    expect(await refusal('secret import -', 'shop.NEW=5')).toBe('SECRET_SEALED')
    expect(await refusal('secret import - --seal --grant-zone web', 'A=1')).toBe('USAGE')

    const before = await succeed('trust status')
    expect(await refusal('secret import - --seal', `shop.KEY=4\nLONG=${'a'.repeat(511_700)}`)).toBe('SEALED_VALUE_SIZE')
    expect(await succeed('trust status')).toBe(before)
  })

  it('creates nothing for a malformed zone, and takes a directory in place of the variable', async () => {
    const [{ trust }, other] = [await begin(), join(tempDir(), 'other')]
    expect([await refusal(`trust init ${other} --zone ../x`), existsSync(other)]).toEqual(['ZONE_MALFORMED', false])
    for (const line of ['renew', 'renew targets', `renew ${trust}`, `renew ${trust} targets`, `status ${trust}`, 'ls'])
      await succeed(`trust ${line}`)
  })

  it('lets two operators share the directory in Git', requires('git'), async () => {
    const [{ trust, openReader, manager }, second] = [await begin(), join(tempDir(), 'second')]
    const git = (cwd: string, line: string): string => {
      const settings = ['user.name=a', 'user.email=a@example.test', 'core.autocrlf=true'].flatMap((one) => ['-c', one])
      const { status, stdout, stderr } = spawnSync('git', [...settings, ...line.split(' ')], { cwd, encoding: 'utf8' })
      expect(status, stderr).toBe(0)
      return stdout
    }
    await succeed('secret seal db', 'one')
    for (const line of ['init', 'add .', 'commit -m one', `clone . ${second}`]) git(trust, line)
    expect(git(trust, 'ls-files')).not.toContain('key')
    copyData(join(trust, 'keys'), join(second, 'keys'))
    await succeed('secret seal api', 'two')
    expect(await refusal(`secret seal db --trust ${second}`, 'three')).toBe('PUBLICATION_BEHIND')
    for (const line of ['add .', 'commit -m two']) git(trust, line)
    git(second, 'pull')
    await succeed(`secret seal db --trust ${second}`, 'three')
    await manager.secrets.grant('db', { zone: 'pay' })
    expect(String(await (await openReader()).secrets.get('db'))).toBe('three')
  })
})
