import { execFileSync } from 'node:child_process'
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { openManager, openNode } from 'leastwise'
import { directorySource, type ListedWork, systemTrust } from 'leastwise/trust/node'
import { describe, expect, it, onTestFinished } from 'vitest'
import { manifestOf, sha256Of, startRegistry } from '../../../../../test/support/image-registry.ts'
import { requires } from '../../../../../test/support/probes.ts'
import { tempDir } from '../../../../../test/support/temp-dir.ts'
import { until } from '../../../../../test/support/until.ts'
import { answerOf, operate, refusalCode } from '../../../cluster/support/operator-command.ts'

const trust = async (...args: readonly string[]): Promise<string> =>
  answerOf(await operate(['trust', ...args]), (text) => text)
const listed = async (directory: string) => JSON.parse(await trust('ls', directory, '--json')) as readonly ListedWork[]
const splitAsShell = (line: string): readonly string[] =>
  execFileSync('bash', ['-c', `printf '%s\\0' ${line}`], { encoding: 'utf8' })
    .split('\0')
    .slice(0, -1)

async function initTrust(): Promise<string> {
  const directory = join(tempDir(), 'trust')
  await trust('init', directory)
  return directory
}

describe('trust sign and trust ls', () => {
  it('"trust sign" accepts the flags of "task run", and "trust ls" shows those flags for each signed task definition', async () => {
    const [directory, { host }] = [await initTrust(), await startRegistry({ 10: manifestOf(10) })]
    expect(await trust('ls', directory)).toBe('Nothing is signed.\n')
    const template = join(tempDir(), 'shop.env')
    writeFileSync(template, 'PASSWORD={{ db }}\n')
    const exact = `--secret source=password,target=db,uid=7,mode=0440 --template source=${template} --env 'A=b c'`
    const others = '--secret-signal SIGUSR1 --service shop --stop-grace 5s --timeout 60s --secret '
    await trust('sign', directory, 'shop', ...splitAsShell(`${exact} ${others} 'tls-*' -- /opt/shop 'a b'`))
    await trust(
      'sign',
      directory,
      'mysql',
      '--image',
      `${host}/mariadb:10`,
      '--secret',
      'source=vault:kv/db,target=root',
    )
    const unsigned = ['--zone', 'db', '--spec', '{}', '--wait', '--secret', 'source=key,version=2']
    expect(await trust('sign', directory, 'bill', '--handler', 'bill', ...unsigned)).toContain(
      'not signed, since managers decide that: --spec, the version of a secret',
    )
    const image = `${host}/mariadb:10@sha256:${sha256Of(manifestOf(10))}`
    expect((await listed(directory)).map(({ name, role, work }) => [name, role, work])).toEqual([
      ['bill', 'targets', { handler: 'bill', secrets: { key: 'key' }, zone: 'db' }],
      ['mysql', 'targets', { image, secrets: { root: 'vault:kv/db' } }],
      [
        'shop',
        'targets',
        {
          command: ['/opt/shop', 'a b'],
          secrets: { db: { name: 'password', uid: 7, mode: 0o440 } },
          templates: { 'shop.env': 'PASSWORD={{ db }}\n' },
          env: { A: 'b c' },
          secretSignal: 'SIGUSR1',
          service: 'shop',
          stopGraceMs: 5_000,
          timeoutMs: 60_000,
          may: { secrets: ['tls-*'] },
        },
      ],
    ])
    const shown = await trust('ls', directory)
    expect(shown).toMatch(
      /^NAME +ROLE +SIGNED +WORK\nbill +targets +20.* --handler bill --secret source=key --zone db\n/,
    )
    expect(shown).toContain(`${exact.replace(template, 'PATH,target=shop.env')} ${others}'tls-*' -- /opt/shop 'a b'\n`)
    await trust('revoke', directory, 'shop')
    expect(await listed(directory)).toHaveLength(2)
  })

  it('"trust sign" refuses an invalid task definition, and publishes nothing', async () => {
    const directory = await initTrust()
    for (const [code, line] of [
      ['USAGE', '--secret db'],
      ['USAGE', '--spec {}'],
      ['TASK_INVALID', '--handler bill -- /bin/true'],
      ['TASK_INVALID', '--handler bill --image 127.0.0.1:1/app'],
      ['TASK_INVALID', '--secret-signal KILL -- /bin/true'],
      ['TASK_INVALID', "--secret db --env 'A={{ other }}' -- /bin/true"],
      ['TARGET_DUPLICATE', '--secret source=a,target=x --secret source=b,target=x -- /bin/true'],
      ['REFERENCE_INVALID', '--secret source=a,mod=0444 -- /bin/true'],
      ['TASK_INVALID', '--image UPPER:1'],
    ] as const)
      expect(refusalCode(await operate(['trust', 'sign', directory, 'x', '--json', ...splitAsShell(line)])), line).toBe(
        code,
      )
    expect(await listed(directory)).toEqual([])
  })
})

it(
  'a refused task runs after the suggested "trust sign" command, and gets no new secret values after "trust revoke"',
  requires('tmpfs'),
  async () => {
    const [directory, home] = [await initTrust(), tempDir()]
    const manager = await openManager({ directory: join(home, 'manager'), listen: '127.0.0.1:0' })
    onTestFinished(manager.close)
    const { token } = await manager.tokens.create({ role: 'worker' })
    const parts = systemTrust({ file: join(home, 'seen'), source: directorySource(join(directory, 'public')) })
    const root = readFileSync(join(directory, 'public/root.json'))
    const node = await openNode({
      directory: join(home, 'node'),
      managers: [manager.address],
      token,
      trust: { root, ...parts },
    })
    onTestFinished(node.close)
    await manager.secrets.create({ name: 'password', value: 'one' })
    const signAsRefusalSays = async (name: string, id: string): Promise<void> => {
      const { state, message } = await manager.tasks.ended(id)
      expect(state).toBe('rejected')
      const [, flags = ''] = message.split(': leastwise trust sign DIR NAME ')
      await trust('sign', directory, name, ...splitAsShell(flags.replace('source=PATH', `source=${home}/shop.env`)))
    }

    writeFileSync(join(home, 'shop.env'), 'A={{ db }}\n')
    const program = {
      nodeId: node.id,
      command: ['/bin/sh', '-c', '. "$LEASTWISE_SECRETS_DIR/shop.env"\ntest "$A $B" = \'one {{one\''],
      secrets: { db: { name: 'password', mode: 0o440 } },
      templates: { 'shop.env': 'A={{ db }}\n' },
      env: { B: '{{ "{{" }}{{db}}' },
      secretSignal: 'USR2',
    }
    await signAsRefusalSays('shop', (await manager.tasks.create(program)).id)
    expect(await manager.tasks.ended((await manager.tasks.create(program)).id)).toMatchObject({ state: 'complete' })

    const seen: string[] = []
    node.run('bill', async (task) => {
      for await (const value of task.secrets.watch('key')) seen.push(String(value))
    })
    const call = { handler: 'bill', secrets: { key: 'password' } }
    await signAsRefusalSays('bill', (await manager.tasks.create(call, { readyWithinMs: 30_000 })).id)
    await manager.tasks.create(call)
    await until('the first value', () => seen.length > 0)
    await trust('revoke', directory, 'bill')
    await manager.secrets.update('password', 'two')
    await until('the report', async () => JSON.stringify(await manager.status()).includes('is not signed any more'))
    expect(seen).toEqual(['one'])
  },
)
