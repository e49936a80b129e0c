import { expect, it } from 'vitest'
import { programNameOf } from '../../../packages/manager/src/state/audit/program-name.ts'
import { apply, createLogScene, NOW } from '../nodes/restore/log-scene.ts'

const { state } = await createLogScene()

it.each([
  ['/bin/heron-4711', 'heron-4711\n', '***'],
  ['/bin/other-4711', 'heron-4711\n', '/bin/other-4711'],
  [' ', '\n', ''],
])('an audit record names the program %j of work with the secret %j as %j', (word, text, name) => {
  const id = 's'.repeat(25)
  const command = { type: 'create', id, name: 'password', value: Buffer.from(text), labels: {}, now: NOW } as const
  const { secrets } = apply(state, { part: 'secrets', command })
  expect(programNameOf({ command: [word] }, secrets, [id])).toBe(name)
})
