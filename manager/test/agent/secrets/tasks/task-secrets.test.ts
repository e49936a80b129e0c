import { memoryMount, planDelivery, Secret, SecretsError, type Template } from 'leastwise/secrets/parts'
import { expect, it } from 'vitest'
import { openTaskSecrets } from '../../../../packages/agent/src/secrets/tasks/task-secrets.ts'
import {
  parseTemplate,
  type TemplateFormat,
} from '../../../../packages/contract/src/secrets/templates/parse-template.ts'

type Texts = Readonly<Record<string, readonly [text: string, format: TemplateFormat]>>

const textOf = (secret: Secret): string => secret.expose((bytes) => Buffer.from(bytes).toString())

async function parsed(texts: Texts): Promise<ReadonlyMap<string, Template>> {
  const templates = new Map<string, Template>()
  for (const [name, [text, format]] of Object.entries(texts)) templates.set(name, await parseTemplate(text, format))
  return templates
}

/** A task whose secrets have their ids as the names of their files. */
async function taskWith(first: Readonly<Record<string, string>>, templates: Texts, variables: Texts = {}) {
  const held = new Map(Object.entries(first).map(([id, text]) => [id, { text, version: 1 }]))
  const memory = memoryMount({ capacityBytes: 1000 })
  const owner = { uid: null, gid: null, mode: 0o400 }
  const references = [...Object.keys(first), ...Object.keys(templates)].map((target, at) => ({
    ...{ target, secretId: held.has(target) ? target : `template-${at}` },
    ...owner,
  }))
  const secrets = await openTaskSecrets({
    mount: { ...memory, root: '/memory', remove: async () => undefined },
    plan: planDelivery('t1', references, null),
    ...{ templates: await parsed(templates), variables: await parsed(variables) },
    reader: {
      read: async (id) => {
        const one = held.get(id)
        if (one === undefined) throw new SecretsError('SECRET_UNKNOWN', 'there is no value')
        return Secret.copyOf(Buffer.from(one.text))
      },
    },
    versions: () => new Map([...held].map(([id, { version }]) => [id, version])),
    signal: new AbortController().signal,
  })
  await secrets.place()
  return {
    secrets,
    held,
    renew: async (version: number, texts: Readonly<Record<string, string>>): Promise<void> => {
      for (const [id, text] of Object.entries(texts)) held.set(id, { text, version })
      await (await secrets.renew())?.()
    },
    files: () => Object.fromEntries([...memory.files('t1')!].map(([name, { value }]) => [name, textOf(value)])),
    unfit: () => secrets.unfit().map(({ secretId, version, error }) => `${secretId} ${version} ${String(error)}`),
  }
}

it('current and former secret values are masked in task output in every encoding, but the literal text of a template is not masked', async () => {
  const { secrets, renew } = await taskWith(
    { db: 'a"b\'ü\n' },
    {
      'a.json': ['{"harmless": {{ db }}}', 'json'],
      'a.yaml': ['a: {{ db }}', 'yaml'],
      'a.sh': ['A={{ db }}', 'shell'],
    },
    { URL: ['db://{{ db | url }}@host', 'none'] },
  )
  await renew(2, { db: 'c=d' })
  expect(secrets.printable.map(textOf)).toEqual([
    ...['a"b\'ü\n', 'a\\"b\'ü\\u000A', 'a\\"b\'\\u00FC\\u000A', "a\"b'\\''ü\n", 'a%22b%27%C3%BC'],
    ...['c=d', 'c%3Dd'],
  ])
  const all = [...secrets.printable, secrets.valueOf('a.json')]
  secrets.end()
  expect(all.filter(({ wiped }) => !wiped)).toEqual([])
})

it('output masking covers only the last 64 former values of a secret', async () => {
  const { secrets, renew } = await taskWith({ db: '=1' }, { url: ['{{ db }}', 'url'] })
  for (let version = 2; version <= 70; version += 1) await renew(version, { db: `=${version}` })
  expect(secrets.printable).toHaveLength(2 * 65)
  expect(secrets.printable.slice(0, 2).map(textOf)).toEqual(['=6', '%3D6'])
})

const INI: Texts = { 'a.ini': ['[a]\nuser = {{ user }}\ndb = {{ db }}', 'ini'] }

it('a secret value that is invalid for a template does not delay updates of other secrets in that template', async () => {
  const { secrets, renew, files, unfit } = await taskWith({ user: 'ann', db: 'one' }, INI)
  await renew(2, { user: 'bob', db: 'two\nlines' })
  expect(files()).toEqual({ user: 'bob', db: 'one', 'a.ini': '[a]\nuser = bob\ndb = one' })
  expect(Object.fromEntries(secrets.versions('a.ini'))).toEqual({ user: 2, db: 1 })
  expect(unfit()).toEqual([expect.stringMatching(/^db 2 .*a\.ini/)])
  await renew(3, { db: 'three' })
  expect(files()).toEqual({ user: 'bob', db: 'three', 'a.ini': '[a]\nuser = bob\ndb = three' })
  expect(unfit()).toEqual([])
})

it("during a secret rotation, a task does not get the new value if that value is invalid for the task's template", async () => {
  const { renew, files, unfit } = await taskWith({ user: 'ann', db: 'one' }, INI)
  await renew(2, { 'user.next': 'bob', 'db.next': 'two\nlines' })
  expect(Object.keys(files()).sort()).toEqual(['a.ini', 'db', 'user', 'user.next'])
  expect(unfit()).toEqual([expect.stringMatching(/^db 2 .*a\.ini/)])
})

it('a secret that was removed from the worker does not delay updates of other secrets', async () => {
  const { held, renew, files } = await taskWith({ user: 'ann', db: 'one' }, {})
  held.delete('db')
  await renew(2, { user: 'bob' })
  expect(files()).toEqual({ user: 'bob', db: 'one' })
})

it('if the secrets mount is full, a task keeps its current files and the undelivered versions are reported', async () => {
  const { renew, files, unfit } = await taskWith({ user: 'ann', db: 'one' }, {})
  await expect(renew(2, { db: 'x'.repeat(2000) })).rejects.toMatchObject({ code: 'MOUNT_FULL' })
  expect(files()).toEqual({ user: 'ann', db: 'one' })
  expect(unfit()).toEqual([expect.stringMatching(/^db 2 .*no room/)])
})
