import { expect, it } from 'vitest'
import { approvalReasonOf, isBlocked } from '../../../packages/manager/src/nodes/approval-reason.ts'
import { apply, createLogScene, NOW } from './restore/log-scene.ts'

it('a recovery claim with a valid certificate blocks its node as duplicated, but not after an approval', async () => {
  const { state, worker } = await createLogScene()
  const { nodeId, certificate } = worker
  const claimed = apply(state, {
    part: 'recoveries',
    command: { type: 'claim-recovery', nodeId, serial: certificate.serial, now: NOW },
  })
  const approved = apply(claimed, { part: 'recoveries', command: { type: 'approve-recovery', nodeId, now: NOW } })
  expect([claimed, approved].map((one) => [approvalReasonOf(one, nodeId), isBlocked(one, nodeId)])).toEqual([
    ['duplicated', true],
    ['expired', false],
  ])
})
