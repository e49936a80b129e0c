import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { SecretsError } from 'leastwise/secrets'
import { describe, expect, it } from 'vitest'
import { pathsBelow } from '../../../../../test/architecture/repository.ts'
import { ClusterError } from '../../../../packages/contract/src/errors.ts'
import { removeSecret } from '../../../../packages/contract/src/operations/secrets.ts'
import { CONDITIONS } from '../../../../packages/manager/src/operations/rights/own-zone-health.ts'
import { STEPS } from '../../../../packages/manager/src/operations/rights/own-zone-items.ts'
import { createAnswerFilter } from '../../../../packages/manager/src/operations/rights/show-answers.ts'
import { hideOtherZones } from '../../../../packages/manager/src/operations/rights/zone-sight.ts'
import { wordedError } from '../../../../packages/manager/src/state/wording/error-wording.ts'
import {
  aboutAllZones,
  formatWording,
  mention,
  say,
  withWhy,
} from '../../../../packages/manager/src/state/wording/wording.ts'
import { NODES, twoZones } from './two-zones.ts'

const view = { state: twoZones, zone: 'own' }
const { showError } = createAnswerFilter({ zone: 'own', ownZoneOnly: true }, () => twoZones)
const shown = (error: unknown) => showError!(removeSecret, {}, error) as SecretsError

describe('the texts for a caller with ownZoneOnly', () => {
  it.each([
    ['node', NODES.own, NODES.other],
    ['node', NODES.manager, NODES.other],
    ['node', NODES.removed, NODES.other],
    ['secret', 'own', 'shared'],
    ['service', 'own', 'other'],
    ['task', 'own', 'other'],
    ['task', 'removed', 'other'],
  ] as const)('show the %s %s and hide %s, whatever the words are', (kind, own, other) => {
    const wording = say`«${mention(kind, own)}»x${mention(kind, other)}x${2}${aboutAllZones(' of 9', '')}`
    expect(formatWording(wording)).toBe(`«${own}»x${other}x2 of 9`)
    expect(hideOtherZones(view, wording)).toBe(`«${own}»x(outside this zone)x2`)
    expect(shown(wordedError(ClusterError, 'USAGE', wording)).message).toBe(`«${own}»x(outside this zone)x2`)
  })

  it('hide the plain message of a code that is not known to be about the request', () => {
    const hidden = shown(new ClusterError('NO_NODE_READY', 'zebra is full', { cause: 'zebra' }))
    expect(hidden).toBeInstanceOf(ClusterError)
    expect([hidden.code, hidden.cause, hidden.stack?.includes('zebra')]).toEqual(['NO_NODE_READY', undefined, false])
    const abort = Object.assign(new Error('mine'), { code: 'ERR_MINE' })
    const ofLog = Object.assign(new Error('no answer'), { code: 'ETCD_UNREACHABLE', name: 'EtcdLogError' })
    for (const error of [new ClusterError('USAGE', 'give a name'), abort, ofLog]) expect(shown(error)).toBe(error)
  })

  it('hide a task in the field of an error, also if the message does not name it', () => {
    const inUse = (...taskIds: string[]) => new SecretsError('SECRET_IN_USE', 'own and 1 more', { taskIds })
    expect(shown(inUse('own')).message).toBe('own and 1 more')
    const { message, taskIds } = shown(inUse('own', 'other'))
    expect([message, taskIds]).toEqual([expect.stringMatching(/^a task outside this zone/), ['own']])
  })

  it('hide the reason of a step without a wording, and of a kind of condition that is not listed', () => {
    const step = { kind: 'secret', id: 'own', command: [] } as const
    const steps = [{ ...step, why: 'zebra' }, withWhy(step, say`task ${mention('task', 'other')} had it`)]
    expect(STEPS(steps, view)).toMatchObject([
      { why: 'the reason may name another zone' },
      { why: 'task (outside this zone) had it' },
    ])
    const condition = { nodeId: NODES.own, since: 0, code: 'reused', reason: 'zebra' }
    const kinds = ['renewal-refused', 'task-held-back'] as const
    expect(
      CONDITIONS(
        kinds.map((kind) => ({ kind, ...condition })),
        view,
      ),
    ).toMatchObject([{ reason: 'reused' }, { reason: 'zebra' }])
  })

  it('have no plain error message that names an item besides that of the request', () => {
    const root = join(import.meta.dirname, '../../../../packages/manager/src')
    const found = pathsBelow(root)
      .filter((file) => /^(nodes|operations|secrets|services|state|tasks)\/.*\.ts$/.test(file))
      .flatMap((file) =>
        [
          ...readFileSync(join(root, file), 'utf8').matchAll(
            /new (?:Cluster|Identity|Secrets|Token)Error\(\s*[\w.']+,\s*`(.*)`/g,
          ),
        ]
          .flatMap(([, text = '']) => [...text.matchAll(/\$\{([^}]*)\}/g)].map(([, value = '']) => value))
          .filter((value) => /\bid|Id|[nN]ame|[nN]ode|[sS]ecret|[sS]ervice|[tT]ask|[zZ]one/.test(value))
          .map((value) => `${file} ${value}`),
      )
    // Each of these is about the request, its own item, or a manager. For any other item, use `wordedError`.
    expect([...new Set(found)].sort()).toMatchInlineSnapshot(`
      [
        "operations/lists.ts name",
        "operations/tasks/identity-operations.ts commonName",
        "secrets/change-grants.ts services.join(' or ')",
        "secrets/change-grants.ts zone",
        "secrets/change-grants.ts zones.join(' or ')",
        "services/define-service.ts name",
        "services/service-volumes.ts name",
        "state/cluster-decider.ts nodeId",
        "tasks/identities/task-names.ts commonName",
        "tasks/task-to-its-end.ts id",
      ]
    `)
  })
})
