import { execFileSync } from 'node:child_process'
import { quoteForShell } from '@leastwise/contract/system/quote-for-shell.ts'
import type { Template } from 'leastwise/secrets/parts'
import type { ContainerSpec, Task } from 'leastwise/swarm'
import { describe, expect, it } from 'vitest'
import {
  ENV_TEMPLATES_LABEL,
  HANDLER_LABEL,
  IDENTITY_LABEL,
  SECRET_SIGNAL_LABEL,
  SPEC_LABEL,
  TEMPLATES_LABEL,
  TIMEOUT_LABEL,
} from '../../../packages/contract/src/labels.ts'
import { parseTemplate, type TemplateFormat } from '../../../packages/contract/src/secrets/templates/parse-template.ts'
import { openSignedWork, secretFile, wireTask } from '../../cluster/support/signed-work-support.ts'

const command = ['/opt/shop', '--serve']
const templates = (all: Readonly<Record<string, Template>>) => ({ [TEMPLATES_LABEL]: JSON.stringify(all) })
const variables = (all: Readonly<Record<string, Template>>) => ({ [ENV_TEMPLATES_LABEL]: JSON.stringify(all) })

describe('signatures that fix the exact values of task fields', () => {
  it('a signed task is admitted only if every field has the signed value', async () => {
    const { publisher, outcome } = await openSignedWork()
    await publisher.sign({
      shop: {
        command,
        secrets: { db: 'DB-password', key: { name: 'tls-key', uid: 7, gid: 8, mode: 0o440 } },
        templates: { 'shop.sh': 'PASSWORD={{ db }}\n' },
        env: { MODE: 'live', URL: 'db://{{db|url}}@host' },
        secretSignal: 'USR1',
        service: 'shop',
        timeoutMs: 60_000,
        stopGraceMs: 10_000,
      },
    })
    const script = await parseTemplate('PASSWORD={{ db }}\n', 'shell')
    const url: Template = ['db://', { file: 'db', as: 'url' }, '@host']
    const labels = {
      ...templates({ 'shop.sh': script }),
      ...variables({ URL: url }),
      [SECRET_SIGNAL_LABEL]: 'SIGUSR1',
      [TIMEOUT_LABEL]: '60000',
    }
    const [db, key] = [
      secretFile('db-password', 'db'),
      secretFile('tls-key', 'key', { uid: '7', gid: '8', mode: 0o440 }),
    ]
    const ask = async (change: Partial<ContainerSpec>, more: Partial<Task> = {}): Promise<string> =>
      await outcome(
        wireTask(
          { command, labels, secrets: [db, key], env: ['MODE=live'], ...change },
          { serviceName: 'shop', ...more },
        ),
      )
    const without = (label: string) => ({
      labels: Object.fromEntries(Object.entries(labels).filter(([one]) => one !== label)),
    })
    const withLabels = (more: Readonly<Record<string, string>>) => ({ labels: { ...labels, ...more } })
    expect(await ask({})).toBe('admitted')
    expect(await ask({ secrets: [key, db], command: ['/opt/shop'], args: ['--serve'] })).toBe('admitted')

    const unescaped = script.map((part) => (typeof part === 'string' ? part : { ...part, as: 'none' as const }))
    const differing: readonly (readonly [string, Partial<ContainerSpec>])[] = [
      ['secrets: db', { secrets: [key] }],
      [
        'secrets: db',
        {
          secrets: [
            { ...db, secretName: 'tls-key' },
            { ...key, secretName: 'db-password' },
          ],
        },
      ],
      ['secrets: db', { secrets: [{ ...db, mode: 0o500 }, key] }],
      ['secrets: db', { secrets: [{ ...db, uid: '0' }, key] }],
      ['secrets: key', { secrets: [db, { ...key, gid: '' }] }],
      ['templates: shop.sh', without(TEMPLATES_LABEL)],
      ['templates: shop.sh', withLabels(templates({ 'shop.sh': [...script, 'exit 7\n'] }))],
      ['templates: shop.sh', withLabels(templates({ 'shop.sh': unescaped }))],
      ['templates: shop.sh', { ...without(TEMPLATES_LABEL), secrets: [db, key, secretFile('x', 'shop.sh')] }],
      ['env: MODE', { env: [] }],
      ['env: MODE', { env: ['MODE=test'] }],
      ['env: URL', withLabels(variables({ URL: ['db://', { file: 'db', as: 'none' }, '@host'] }))],
      ['env: URL', { ...without(ENV_TEMPLATES_LABEL), env: ['MODE=live', 'URL=db://{{db|url}}@host'] }],
      ['secretSignal', without(SECRET_SIGNAL_LABEL)],
      ['secretSignal', withLabels({ [SECRET_SIGNAL_LABEL]: 'SIGHUP' })],
      ['timeoutMs', without(TIMEOUT_LABEL)],
      ['stopGraceMs', { stopGraceMs: 0 }],
    ]
    for (const [subject, change] of differing)
      expect(await ask(change)).toContain(`FIELD_DIFFERS: a signed field is missing or has another value (${subject})`)
    expect(await ask({}, { serviceName: 'other' })).toContain('(service)')

    const added: readonly (readonly [string, Partial<ContainerSpec>])[] = [
      ['secrets: more', { secrets: [db, key, secretFile('more', 'more')] }],
      ['templates: more.sh', withLabels(templates({ 'shop.sh': script, 'more.sh': ['exit 7'] }))],
      ['environment: LD_PRELOAD=/tmp/x', { env: ['MODE=live', 'LD_PRELOAD=/tmp/x'] }],
    ]
    for (const [subject, change] of added)
      expect(await ask(change)).toContain(`NOT_PERMITTED: it was not signed with this right (${subject})`)

    const unsignable: readonly Partial<ContainerSpec>[] = [
      withLabels({ 'leastwise.future': '' }),
      withLabels({ constructor: 'x' }),
      withLabels({ [SPEC_LABEL]: '{}' }),
      withLabels({ [HANDLER_LABEL]: 'bill' }),
      { user: 'root' },
      { dir: '/tmp' },
      { hostname: 'db' },
      { unsupported: ['mounts'] },
      { future: true } as Partial<ContainerSpec>,
      { env: ['MODE=test', 'MODE=live'] },
      { env: ['MODE=live', 'URL=other'] },
      { env: ['MODE=live', 'PATH'] },
      { secrets: [secretFile('other', 'db'), db, key] },
      { secrets: [db, { ...key, uid: '0x7' }] },
    ]
    for (const change of unsignable) expect(await ask(change)).toMatch(/^NOT_SIGNED: .* cannot be signed$/)
  })

  it('if a command has several signatures, a task is admitted only if the task matches all fields of one signature', async () => {
    const { publisher, outcome } = await openSignedWork()
    const work = (name: string) => ({ command, templates: { 'a.sh': `NAME=${name}` }, env: { NAME: name } })
    await publisher.sign({ one: work('one'), two: work('two'), broken: { command, templates: { 'a.sh': '{{' } } })
    const ask = async (file: string, variable: string): Promise<string> =>
      await outcome(wireTask({ command, labels: templates({ 'a.sh': [`NAME=${file}`] }), env: [`NAME=${variable}`] }))
    expect([await ask('one', 'one'), await ask('two', 'two')]).toEqual(['admitted', 'admitted'])
    expect(await ask('one', 'two')).toContain('FIELD_DIFFERS')
  })

  it('a signed task is refused if it uses a secret that the policy rule does not permit', async () => {
    const { publisher, outcome } = await openSignedWork()
    await publisher.setPolicy({ rules: [{ signers: ['targets'], may: { secrets: ['db-*'] } }] })
    await publisher.sign({ shop: { command, secrets: { 'db-key': 'tls-key' } } })
    expect(await outcome(wireTask({ command, secrets: [secretFile('tls-key', 'db-key')] }))).toContain(
      '(secrets: tls-key)',
    )
  })
})

describe('signatures that grant permissions', () => {
  it('a task may use SIGHUP and the secrets and environment variables that its signature permits, but no other signal and no template', async () => {
    const { publisher, outcome } = await openSignedWork()
    const may = { secrets: ['db-*'], environment: ['MODE=*', 'PASSWORD={{ db-a }}'], templates: ['*'] }
    await publisher.sign({ shop: { command, may }, exact: { command: ['/opt/exact'], env: { A: '1' }, may } })
    const ask = async (change: Partial<ContainerSpec>): Promise<string> =>
      await outcome(wireTask({ command, ...change }))
    const secrets = [secretFile('db-b', 'db-a', { uid: '7', mode: 0o444 })]
    const labels = { ...variables({ PASSWORD: [{ file: 'db-a', as: 'none' }] }), [SECRET_SIGNAL_LABEL]: 'SIGHUP' }
    expect(await ask({})).toBe('admitted')
    expect(await ask({ secrets, env: ['MODE=x'], labels: { ...labels, [TIMEOUT_LABEL]: '5' } })).toBe('admitted')
    expect(await ask({ labels: { [SECRET_SIGNAL_LABEL]: 'SIGUSR1' } })).toContain('(secretSignal)')
    expect(await ask({ labels: templates({ 'db-a': ['exit 7'] }) })).toContain('(templates: db-a)')

    const exact = { command: ['/opt/exact'], env: ['A=1', 'MODE=x'], secrets }
    expect(await ask(exact)).toBe('admitted')
    expect(await ask({ ...exact, labels })).toContain('(secretSignal)')
  })
})

describe('signed task handlers', () => {
  it('a signed handler accepts any task spec, but gets only the secrets that the signature allows', async () => {
    const { publisher, outcome } = await openSignedWork()
    await publisher.sign({
      bill: { handler: 'bill', secrets: { key: 'stripe' } },
      mail: { handler: 'mail', may: { secrets: ['smtp'] } },
      program: { command: ['report'] },
    })
    const ask = async (handler: string, ...secrets: ContainerSpec['secrets']): Promise<string> =>
      await outcome(wireTask({ labels: { [HANDLER_LABEL]: handler, [SPEC_LABEL]: '{"any":1}' }, secrets }))
    expect([await ask('bill', secretFile('stripe', 'key')), await ask('mail')]).toEqual(['admitted', 'admitted'])
    expect(await ask('bill')).toContain('FIELD_DIFFERS')
    expect(await ask('mail', secretFile('stripe', 'key'))).toContain('NOT_PERMITTED')
    expect(await ask('report')).toBe(
      'NOT_SIGNED: the operators have not signed this function; to sign it: leastwise trust sign DIR NAME --handler report',
    )
    for (const other of [[], ['mail']]) expect(await outcome(wireTask({ command: other }))).toContain('NOT_SIGNED')
  })
})

describe('the "trust sign" command that is suggested when a task is refused', () => {
  it("the suggested command includes a template's format only if the file name does not imply that format", async () => {
    const { outcome } = await openSignedWork()
    const cases: readonly (readonly [file: string, text: string, TemplateFormat, shown: boolean])[] = [
      ['a.json', '{"a":"{{ db }}"}', 'json', false],
      ['a.json', '{{ db }}', 'none', true],
      ['a', '{"a":"{{ db }}"}', 'json', true],
      ['a', 'a: {{ db }}', 'yaml', true],
      ['a.env', 'A={{ db }}', 'env', false],
      ['a.env', 'A={{ db }}', 'shell', true],
      ['a.ini', 'a={{ db }}', 'ini', false],
      ['a.ini', 'a={{ db }}', 'cnf', true],
      ['a.ini', 'a={{ db }}', 'configparser', true],
      ['a.cnf', 'a="{{ db }}"', 'cnf', false],
      ['a', 'db://u:{{ db }}@host', 'url', true],
      ['a', 'text', 'none', true],
    ]
    for (const [file, text, format, shown] of cases) {
      const labels = templates({ [file]: await parseTemplate(text, format) })
      const flag = `--template source=PATH,target=${file}${shown ? `,format=${format}` : ''} --`
      expect(await outcome(wireTask({ command, labels }))).toContain(flag)
    }
  })

  it("no command is suggested if a template's name is a file path, and a long suggested command is never truncated", async () => {
    const { outcome, admission } = await openSignedWork()
    expect(await outcome(wireTask({ command, labels: templates({ '/etc/shadow': ['x'] }) }))).not.toContain(
      'trust sign',
    )
    const long = wireTask({ command: ['/bin/echo', 'x'.repeat(500)] })
    expect(await outcome(long)).toMatch(/see the worker's event task-rejected$/)
    await expect(admission(long)).rejects.toMatchObject({
      signWith: `leastwise trust sign DIR NAME -- /bin/echo ${'x'.repeat(500)}`,
    })
  })

  it('the suggested command is quoted on one line, so that a shell reads each argument unchanged', () => {
    const words = ['', 'a b', "it's", '$(exit 1)', '`id`', '"\\', '*', '~', '#', '=ls', '!!', 'a;b', 'é', '{a,b}']
    const unprintable = ["a\n'; exit 1; '", '\u001b[2J1', '\\\t', '\u202eabc']
    const run = (shell: string, given: readonly string[]): readonly string[] =>
      execFileSync(shell, ['-c', `printf '%s\\0' ${given.map(quoteForShell).join(' ')}`], { encoding: 'utf8' })
        .split('\0')
        .slice(0, -1)
    expect(run('sh', words)).toEqual(words)
    expect(run('bash', [...words, ...unprintable])).toEqual([...words, ...unprintable])
    expect(run('sh', unprintable)).toHaveLength(unprintable.length)
    expect(unprintable.map(quoteForShell).join(' ')).toMatch(/^[ -~]+$/)
  })
})

it('a signed task gets only the JWT audiences and the certificate that its signature names or permits', async () => {
  const { publisher, outcome } = await openSignedWork()
  const exact = { jwt: { 'vault.jwt': 'vault' }, certificate: 'svid.pem' }
  await publisher.sign({
    none: { command: ['/none'] },
    exact: { command: ['/exact'], service: 'shop', identity: exact },
    permitted: { command: ['/permitted'], may: { identity: ['vault'] } },
  })
  const ask = async (program: string, identity: object, serviceName = 'shop'): Promise<string> => {
    const labels = { [IDENTITY_LABEL]: JSON.stringify({ identity, keyId: 'any' }) }
    return await outcome(wireTask({ command: [program], labels }, { serviceName }))
  }
  expect([await ask('/exact', exact), await ask('/permitted', { jwt: { any: 'vault' } })]).toEqual([
    'admitted',
    'admitted',
  ])
  expect(await ask('/none', exact)).toContain('--jwt vault.jwt=vault --certificate svid.pem')
  expect(await ask('/exact', exact, 'bank')).toContain('FIELD_DIFFERS')
  expect(await ask('/exact', { ...exact, jwt: { 'vault.jwt': 'cloud' } })).toContain('FIELD_DIFFERS')
  for (const more of [
    { jwt: { a: 'cloud' } },
    { certificate: 'svid.pem' },
    { jwt: { a: 'vault' }, lifetimeMs: 86_400_000 },
    { jwt: { a: 'vault' }, uid: 0 },
  ])
    expect(await ask('/permitted', more)).toContain('NOT_PERMITTED')
})
