import { readFileSync } from 'node:fs'
import { expect, it } from 'vitest'
import { requireService } from '../../../packages/manager/src/services/define-service.ts'
import { emptyCluster } from '../../../packages/manager/src/state/cluster-decider.ts'
import { applyEntry } from '../../../packages/manager/src/state/events/validate-events.ts'
import { listTasks } from '../../../packages/manager/src/state/parts/tasks/task-list.ts'

const file = new URL('../../vectors/cluster/file-modes.json', import.meta.url)
const { entries } = JSON.parse(readFileSync(file, 'utf8')) as { entries: readonly string[] }

it('a stored service and a stored task still tell a given mode 0400 from the default', () => {
  const state = entries.reduce((before, entry) => applyEntry(before, Buffer.from(entry)).state, emptyCluster)
  for (const references of [requireService(state, 'shop').current.work.references, listTasks(state.tasks)[0]!.secrets])
    expect(references.map(({ target, mode, isModeGiven }) => [target, mode, isModeGiven])).toEqual([
      ['key', 0o400, true],
      ['open', 0o400, undefined],
    ])
})
