import type { Condition } from '@leastwise/contract'
import { expect, it } from 'vitest'
import { describeHealthConditions } from '../../packages/cli/src/output/condition-in-words.ts'

const describe = (conditions: readonly Condition[]) => describeHealthConditions(conditions, { instant: String })

it.each([
  [
    'node-held-back',
    'Node n0 holds a newer value of the secret db than version 1, because the log was restored.',
    '(The same goes for 199 more: n1, n2, n3, ...)',
    'It keeps that value until you run: leastwise secret update db',
  ],
  [
    'sealed-value-refused',
    'Node n0 refuses version 1 of the sealed secret db since 5.',
    '(The same goes for 199 more: n1, n2, n3, ...)',
    'It keeps the value that it has, and gets none after a restart. Update each copy of trust/public, and run: leastwise secret seal --again db --trust DIR --zone ZONE',
  ],
  [
    'task-held-back',
    'Task t0 on node n0 is held back from version 1 of the secret db (older).',
    '(The same goes for 199 more: t1, t2, t3, ...)',
    'It keeps the value that it has.',
  ],
] as const)('status gives one line for 200 conditions %s, in the sentences of one', (kind, begin, others, end) => {
  const readerOf = (at: number, secret = 'db'): Condition => ({
    ...{ kind, secret, version: 1, reason: 'older', nodeId: `n${at}`, since: 5 },
    ...(kind === 'task-held-back' ? { taskId: `t${at}` } : {}),
  })
  const conditions = Array.from({ length: 200 }, (_, at) => readerOf(at))
  expect(describe([...conditions, readerOf(7, 'pay')])).toEqual([
    `${begin} ${others} ${end}`,
    expect.stringMatching(/[Nn]ode n7 .* secret pay /),
  ])
  expect(describe([readerOf(0)])).toEqual([`${begin} ${end}`])
})

it('status keeps a line for each reason, and for each condition that is about no secret', () => {
  const heldBack = { kind: 'task-held-back', secret: 'db', version: 1, since: 5 } as const
  const engine = { kind: 'engine-unreachable', since: 5 } as const
  const conditions = [
    { ...heldBack, reason: 'older' },
    { ...heldBack, reason: 'template' },
    { ...heldBack, reason: 'template', code: 'TEMPLATE_INVALID' },
    { ...engine, nodeId: 'n1' },
    { ...engine, nodeId: 'n2' },
  ]
  expect(describe(conditions)).toHaveLength(5)
})
