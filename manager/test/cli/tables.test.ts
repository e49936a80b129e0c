import { PassThrough } from 'node:stream'
import * as fc from 'fast-check'
import { describe, expect, it } from 'vitest'
import { formatNodes } from '../../packages/cli/src/output/node-table.ts'
import { createOutputStyle } from '../../packages/cli/src/output/style.ts'
import { formatTasks } from '../../packages/cli/src/output/task-table.ts'
import { NODE_STATES, type NodeAnswer } from '../../packages/contract/src/answers/nodes.ts'
import type { ListedTask } from '../../packages/contract/src/answers/tasks.ts'
import { escapeAnswerStrings } from '../../packages/contract/src/system/terminal-escaping.ts'
import { nodeId } from '../cluster/support/cluster-support.ts'

const forPeople = createOutputStyle(new PassThrough())
const NOON = new Date(2026, 2, 2, 12).getTime()
const cellsOf = (text: string): readonly (readonly string[])[] => text.split('\n').map((line) => line.split(/ {2,}/))

const node: NodeAnswer = {
  ...{ id: nodeId(1), role: 'worker', state: 'ready', certificate: 'issued', serial: 'ab12', notAfter: NOON },
  ...{ admittedAt: 0, thisManager: false, zone: 'db', host: 'db-1', heardAt: null },
}
const task: ListedTask = {
  ...{ id: nodeId(7), nodeId: nodeId(1), command: ['sleep', '60'], secrets: [{ name: 'db', target: 'db' }] },
  ...{ state: 'running', exitCode: null, message: 'started', createdAt: NOON, host: 'db-1', service: 'shop' },
}

describe('node ls', () => {
  it("shows the certificate's expiry or status if the table has room for that column", () => {
    expect(cellsOf(formatNodes([node, { ...node, certificate: 'rotate', host: null }], forPeople))).toEqual([
      ['ID', 'ROLE', 'STATE', 'ZONE', 'HOST', 'LAST HEARD', 'VALID UNTIL'],
      [node.id, 'worker', 'ready', 'db', 'db-1', 'now', '2026-03-02'],
      [node.id, 'worker', 'ready', 'db', '-', 'now', 'rotate'],
    ])
  })

  it('shortens a long host name in the middle', () => {
    const away = { ...node, state: 'disconnected', heardAt: NOON, host: `web-${'x'.repeat(60)}-17` } as const
    const [, row] = cellsOf(formatNodes([away], forPeople))
    expect(row).toEqual([node.id, 'worker', 'disconnected', 'db', 'web-xxxxxxxx...xxxxxxxxx-17', '2026-03-02 12:00'])
  })

  it('the table is at most 100 characters wide and starts with id, role and state, even with long names', async () => {
    const nodes = fc.record({
      role: fc.constantFrom('manager', 'worker'),
      state: fc.constantFrom(...NODE_STATES),
      thisManager: fc.boolean(),
      zone: fc.integer({ min: 1, max: 63 }).map((length) => 'z'.repeat(length)),
      host: fc.option(
        fc.string({ unit: fc.constantFrom('a', 'worker-', ' ', '\n', '\u001b[2J', '服', '👩‍💻', '\u202e') }),
      ),
      heardAt: fc.constantFrom(null, NOON),
    })
    await fc.assert(
      fc.property(fc.array(nodes, { minLength: 1, maxLength: 4 }), (some) => {
        const text = formatNodes(escapeAnswerStrings(some.map((one) => ({ ...node, ...one }))), forPeople)
        for (const line of text.split('\n')) expect(line).toMatch(/^[ -~]{1,100}$/)
        const [headings = [], ...rows] = cellsOf(text)
        expect(rows.map((row) => [row.length, ...row.slice(0, 3)])).toEqual(
          some.map((one) => [headings.length, one.thisManager ? `${node.id} *` : node.id, one.role, one.state]),
        )
      }),
    )
  })
})

describe('task ls', () => {
  it('shows the full id, the host and the service', () => {
    expect(cellsOf(formatTasks([task], forPeople))).toEqual([
      ['ID', 'NODE', 'STATE', 'EXIT', 'HOST', 'SERVICE', 'SECRETS', 'CREATED', 'COMMAND', 'REASON'],
      [task.id, 'n0000000', 'running', '-', 'db-1', 'shop', 'db', '2026-03-02 12:00', 'sleep 60', '-'],
    ])
  })

  it.each<readonly [Partial<ListedTask>, string]>([
    [{ state: 'complete', exitCode: 0, message: '{"result":1}' }, '-'],
    [{ state: 'failed', exitCode: 127, message: 'exit 127' }, 'exit 127 (the command was not found)'],
    [{ state: 'assigned', message: '' }, 'waits for its node to take it'],
    [{ state: 'assigned', nodeState: 'unknown' }, 'its node is not connected'],
    [{ nodeState: 'down' }, 'its node is down'],
    [{ message: 'the worker stops' }, 'the worker stops'],
    [{ state: 'rejected', message: 'x'.repeat(512) }, `${'x'.repeat(77)}...`],
  ])('shows why a task is in its current state, for a task with the fields %j', (fields, reason) => {
    expect(cellsOf(formatTasks([{ ...task, ...fields }], forPeople))[1]?.at(-1)).toBe(reason)
  })
})
