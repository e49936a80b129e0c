import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { type Manager, type NewTask, type Node, openManager, openNode } from 'leastwise'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { requires } from '../../../../../test/support/probes.ts'
import type { TaskAnswer, TaskDetails } from '../../../../packages/contract/src/answers/tasks.ts'
import { answerOf, operate, refusalCode, withOptions } from '../../../cluster/support/operator-command.ts'

const PASSWORD = 'pa"ss\'w\\ord@$(id)'
const secrets = { 'mysql-root-password': 'password' }

describe('a command with templates and variables', requires('tmpfs'), () => {
  let directory: string
  let manager: Manager<Record<string, never>>
  let node: Node
  beforeAll(async () => {
    directory = mkdtempSync(join(tmpdir(), 'lw-'))
    manager = await openManager({ directory: join(directory, 'manager'), listen: '127.0.0.1:0' })
    const { token } = await manager.tokens.create({ role: 'worker' })
    node = await openNode({ directory: join(directory, 'node'), managers: [manager.address], token })
    await manager.secrets.create({ name: 'password', value: `${PASSWORD}\n` })
    await manager.secrets.create({ name: 'key', value: new Uint8Array([0, 255]) })
  })
  afterAll(async () => {
    await node.close()
    await manager.close()
    rmSync(directory, { recursive: true, force: true })
  })
  /** Returns a script's output. The script prints base64, so that no secret is masked. */
  const printed = async (id: string): Promise<string> => {
    let text = ''
    for await (const line of manager.tasks.output(id, { follow: true })) text += line.text
    expect(await manager.tasks.ended(id)).toMatchObject({ state: 'complete' })
    return Buffer.from(text, 'base64').toString()
  }
  const run = async (script: string, more: NewTask): Promise<string> =>
    await printed((await manager.tasks.create({ nodeId: node.id, command: ['sh', '-c', script], secrets, ...more })).id)

  it("a task gets configuration files that are rendered from templates and contain the task's secrets", async () => {
    const templates = {
      'app.json': '{"password": {{ mysql-root-password }}}',
      note: { text: '<{{ mysql-root-password }}>', format: 'none' },
    }
    const read = async (file: string): Promise<string> =>
      await run(
        `stat -c %a "$LEASTWISE_SECRETS_DIR/${file}" | grep -q 400 && base64 "$LEASTWISE_SECRETS_DIR/${file}"`,
        { templates },
      )
    expect(JSON.parse(await read('app.json'))).toEqual({ password: `${PASSWORD}\n` })
    expect(await read('note')).toBe(`<${PASSWORD}\n>`)
  })

  it('a .env value that needs shell quoting is accepted only if the task loads the file with the shell\'s "source" command', async () => {
    await manager.secrets.create({ name: 'plain', value: "it's" })
    const templates = { '.env.production': 'A=1\nV="{{ p }}"' }
    const file = '"$LEASTWISE_SECRETS_DIR/.env.production"'
    expect(await run(`base64 ${file}`, { templates, secrets: { p: 'plain' } })).toBe('A=1\nV="it\'s"')
    const awkward = { templates, secrets: { p: 'password' } }
    expect(await run(`. ${file}; printf %s "$V" | base64`, awkward)).toBe(`${PASSWORD}\n`)
    const { id } = await manager.tasks.create({ nodeId: node.id, command: ['true'], ...awkward })
    expect(await manager.tasks.ended(id)).toMatchObject({
      state: 'rejected',
      message: expect.stringMatching(/\.env\.production: in line 2, .*format shell/) as unknown,
    })
  })

  it.each([
    ['. /srv/app/.env.live', '.env.live', 'rejected'],
    ['cd /srv/app && . ./.env.live', '.env.live', 'rejected'],
    ['. "$LEASTWISE_SECRETS_DIR/.env"; true --env-file', '.env', 'rejected'],
    ['cd "$LEASTWISE_SECRETS_DIR" && . ./.env.live', '.env.live', 'complete'],
    ['D="${LEASTWISE_SECRETS_DIR}"; . "$D"/.env.live', '.env.live', 'complete'],
    [
      'load=.; $load "$LEASTWISE_SECRETS_DIR/job.env"; test "$V" = "$(cat "$LEASTWISE_SECRETS_DIR/p")\n@"',
      'job.env',
      'complete',
    ],
  ])(
    'if a .env value can be parsed only by a shell, a task with the script %j and the file %s ends in the state %s',
    async (script, file, state) => {
      const { id } = await manager.tasks.create({
        ...{ nodeId: node.id, command: ['sh', '-c', script], secrets: { p: 'password' } },
        templates: { [file]: 'V="{{ p }}@$HOST"' },
      })
      expect(await manager.tasks.ended(id)).toMatchObject({ state })
    },
  )

  it('a .env template with a secret that only a shell can find has the format shell', async () => {
    const more = { templates: { 'job.env': 'V=$NONE{{ p }}' }, secrets: { p: 'password' } }
    expect(await run('load=.; $load "$LEASTWISE_SECRETS_DIR/job.env"; printf %s "$V" | base64', more)).toBe(
      `${PASSWORD}\n`,
    )
  })

  it('a file that is rendered from a template is updated if the secret changes while the task runs', async () => {
    await manager.secrets.create({ name: 'changing', value: 'heron' })
    const file = '"$LEASTWISE_SECRETS_DIR/app.json"'
    const script = `grep -q '"heron"' ${file} && echo ready && until grep -q '"crane"' ${file}; do sleep 0.1; done`
    const { id } = await manager.tasks.create({
      ...{ nodeId: node.id, command: ['sh', '-c', script], secrets: { db: 'changing' } },
      templates: { 'app.json': '[{{ db }}]' },
    })
    for await (const line of manager.tasks.output(id, { follow: true })) {
      expect(line.text).toContain('ready')
      await manager.secrets.update('changing', 'crane')
    }
    expect(await manager.tasks.ended(id)).toMatchObject({ state: 'complete' })
  })

  it('an environment variable of a task can hold the path or the value of a secret', async () => {
    const env = {
      MYSQL_ROOT_PASSWORD_FILE: '/run/secrets/mysql-root-password',
      MYSQL_DATABASE: 'shop=1',
      DATABASE_URL: 'mysql://root:{{ mysql-root-password | url }}@db/shop',
    }
    const script = 'cat "$MYSQL_ROOT_PASSWORD_FILE" - <<E | base64 -w0\n$MYSQL_DATABASE $DATABASE_URL\nE'
    const url = `mysql://root:${encodeURIComponent(PASSWORD).replaceAll("'", '%27').replaceAll('(', '%28').replaceAll(')', '%29')}@db/shop`
    expect(await run(script, { env })).toBe(`${PASSWORD}\nshop=1 ${url}\n`)
  })

  it('"task run" accepts --template and --env, and "task inspect" shows the names of the templates and variables', async () => {
    const template = join(directory, 'my.cnf')
    writeFileSync(template, '\ufeff[client]\r\nuser = {{ user }}\r\n')
    const ask = async (...args: readonly string[]) =>
      await operate(withOptions([...args], '--data', join(directory, 'manager'), '--json'), 'app')
    answerOf(await ask('secret', 'create', 'user'))
    const options = ['--template', template, '--template', `source=${template},target=x,format=none`, '--env', 'A=b=c']
    const task = ['task', 'run', '--secret', 'user', ...options, '--', 'sh', '-c']
    const { id } = answerOf<TaskAnswer>(await ask(...task, '(cat "$LEASTWISE_SECRETS_DIR/my.cnf"; echo $A) | base64'))
    expect(await printed(id)).toBe('[client]\r\nuser = app\r\nb=c\n')
    expect(answerOf<TaskDetails>(await ask('task', 'inspect', id))).toMatchObject({
      templates: ['my.cnf', 'x'],
      env: ['A'],
    })
    for (const wrong of [
      ['--template', join(directory, 'none.json')],
      ['--template', 'source=x,to=y'],
      ['--env', 'A'],
      ['--env', 'A=1', '--env', 'A=2'],
    ])
      expect(refusalCode(await ask('task', 'run', ...wrong, '--', 'true'))).toBe('USAGE')
  })

  it.each<readonly [string, Partial<NewTask>, RegExp]>([
    [
      'the password and its file',
      { env: { MYSQL_ROOT_PASSWORD: 'x', MYSQL_ROOT_PASSWORD_FILE: '/run/secrets/mysql-root-password' } },
      /MYSQL_ROOT_PASSWORD is set, and MYSQL_ROOT_PASSWORD_FILE/,
    ],
    [
      'the password, which is a secret of the task',
      { env: { MYSQL_ROOT_PASSWORD: 'x' } },
      /MYSQL_ROOT_PASSWORD is set, and .* mysql-root-password/,
    ],
    ['a file that is not there', { env: { A_FILE: '/run/secrets/password' } }, /it has mysql-root-password/],
    ['a secret that is not there', { env: { A: '{{ password }}' } }, /A wants .* it has mysql-root-password/],
    ['a name that no shell exports', { env: { 'A-B': '' } }, /letters, digits/],
    ['a name of ours', { env: { LEASTWISE_NODE_ID: 'x' } }, /LEASTWISE_/],
    ['variables for a function', { command: [], spec: {}, env: { A: 'b' } }, /into the spec/],
    ['a template for a secret that is not there', { templates: { 'a.json': '[{{ password }}]' } }, /a\.json wants/],
    ['a secret in a comment', { templates: { 'a.env': '\n# {{ mysql-root-password }}' } }, /a\.env: .* line 2/],
    ['a template of an unknown format', { templates: { 'a.conf': 'x' } }, /a\.conf needs a format/],
    [
      'a template with the name of a secret',
      { templates: { 'mysql-root-password': { text: 'x', format: 'none' } } },
      /same name/,
    ],
    ['a template with a path', { templates: { '../a.json': '[]' } }, /not a path/],
    [
      'templates beyond every measure',
      { templates: { 'a.json': `["${'x'.repeat(40_000)}"]`, 'b.json': `["${'x'.repeat(40_000)}"]` } },
      /65536 bytes with its templates/,
    ],
  ])('refuses a task with invalid variables or templates: %s', async (_name, more, why) => {
    await expect(run('true', more)).rejects.toThrow(why)
  })

  it('a task is rejected if a secret value cannot be stored in its environment variable', async () => {
    const { id } = await manager.tasks.create({
      nodeId: node.id,
      command: ['true'],
      secrets: { key: 'key' },
      env: { KEY: '{{ key }}' },
    })
    expect(await manager.tasks.ended(id)).toMatchObject({
      state: 'rejected',
      message: expect.stringContaining('KEY cannot') as unknown,
    })
  })
})
