import { expect, it } from 'vitest'
import { programNameOf } from '../../../packages/manager/src/state/audit/program-name.ts'
import type { ClusterState } from '../../../packages/manager/src/state/cluster-state.ts'
import { apply, createLogScene, NOW } from '../nodes/restore/log-scene.ts'

const { state: empty } = await createLogScene()
const id = 's'.repeat(25)
const withSecret = (text: string, more: object = {}): ClusterState =>
  apply(empty, {
    part: 'secrets',
    command: { type: 'create', id, name: 'db', value: Buffer.from(text), labels: {}, now: NOW, ...more },
  })
const nameOf = (word: string, state = empty, zone?: string) => programNameOf({ command: [word] }, state, zone)

it.each([
  ['/bin/heron471', 'heron471\n', '***'],
  ['/bin/heron47', 'heron47', '/bin/heron47'],
  ['/bin/other471', 'heron471\n', '/bin/other471'],
  ['/srv/production/run', 'production', '/srv/production/run'],
  ['c2VjcmV0LXZhbHVlLTEyMzQ1Ng==', 'c2VjcmV0LXZhbHVlLTEyMzQ1Ng==', '***'],
  [' ab=cd', '\tab=cd\r\n', '***'],
  ['heron -x', 'heron', '***'],
  ['herons', 'heron', 'herons'],
  ['a-heron', 'heron', 'a-heron'],
  [' ', ' \n', ''],
])('an audit record names the program %j beside the stored value %j as %j', (word, text, name) => {
  expect(nameOf(word, withSecret(text))).toBe(name)
})

it('the name of a program is masked from the creation of its value until the removal, also as a former value', () => {
  const created = withSecret('otter')
  const update = { type: 'update', id, value: Buffer.from('finch'), keep: 2, now: NOW } as const
  const updated = apply(created, { part: 'secrets', command: update })
  const removed = apply(updated, { part: 'secrets', command: { type: 'remove', id }, now: NOW })
  const names = [empty, created, created, updated, removed].map((state) => nameOf('otter', state))
  expect(names).toEqual(['otter', '***', '***', '***', 'otter'])
})

it("the name of a program does not confirm a zone's guess of another zone's value", () => {
  for (const [word, name] of Object.entries({
    heron: 'heron',
    'Zx81kQ-topsecret-99': '***',
    '3f9a0c1b': '***',
    'bin/x86_64-MyApp.sha256sum': 'bin/x86_64-MyApp.sha256sum',
    '/nix/3f9a0c1b/run': '/nix/3f9a0c1b/run',
  }))
    for (const state of [empty, withSecret(word, { zones: ['web'] })]) expect(nameOf(word, state, 'api')).toBe(name)
  expect(nameOf('heron', withSecret('heron', { zones: ['api'] }), 'api')).toBe('***')
})

it.each([
  '/opt/My App/run',
  '/opt/Shop - Copy (2)/run',
  '/srv/app/releases/2030-01-01T10:00/run',
  './releases/2030-01-01 10:00/run',
  'releases/env=prod/run',
])('an audit record has the whole path %j', (path) => {
  expect(nameOf(path)).toBe(path)
})

it.each([' -pher/on', ' https://erin:heron@host/', ' erin:heron@host/db', ' heron /tmp/file', ' PIN=her/on', ' heron'])(
  'an audit record leaves out the arguments %j behind a path',
  (rest) => {
    expect(nameOf(`/opt/My App/run${rest}`)).toBe('/opt/My App/run...')
  },
)
