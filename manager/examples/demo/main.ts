import { parseArgs } from 'node:util'
import { keepDebuggerShut } from 'leastwise'
import { keepCertificates } from './certificates.ts'
import { openCluster } from './cluster.ts'
import { hasEtcd } from './etcd-members.ts'
import type { Scene } from './scene.ts'
import { openStage } from './stage.ts'
import { STEPS, STEPS_ON_ETCD } from './steps.ts'

keepDebuggerShut()
const { values: given } = parseArgs({
  options: {
    json: { type: 'boolean' },
    verbose: { type: 'boolean' },
    certificates: { type: 'string' },
    engine: { type: 'string', default: 'file' },
  },
})
const json = given.json === true
const onEtcd = given.engine === 'etcd'
if (!onEtcd && given.engine !== 'file') {
  process.stderr.write('demo: the engine is file or etcd\n')
  process.exit(2)
}
if (onEtcd && !hasEtcd()) {
  process.stderr.write(
    'demo: etcd is not installed here; install it (Debian: etcd-server), or leave --engine etcd out\n',
  )
  process.exit(1)
}
const steps = onEtcd ? STEPS_ON_ETCD : STEPS
const stage = openStage({
  json,
  verbose: given.verbose === true,
  write: (text) => process.stdout.write(text),
  now: () => Date.now(),
})
const cluster = openCluster()
const scene: Scene = {
  stage,
  cluster,
  manager: null,
  address: '',
  clusterId: '',
  managerId: '',
  trustBundle: '',
  workerToken: '',
  managerToken: '',
  managers: [],
  workers: [],
  missing: null,
  needles: [],
}
process.once('SIGINT', () => {
  void cluster.close().then(() => process.exit(130))
})
try {
  if (onEtcd) stage.fact('etcd', `three members, processes ${(await cluster.useEtcd()).pids.join(', ')}`)
  let number = 0
  for (const { withoutFiles, ...step } of steps) {
    if (scene.missing !== null && withoutFiles === 'skip') continue
    const { act, ...words } = scene.missing !== null && withoutFiles !== 'skip' ? { ...step, ...withoutFiles } : step
    number += 1
    await stage.step({ number, ...words }, async () => {
      await act(scene)
      if (given.certificates !== undefined && scene.workers.length > 0)
        await keepCertificates(scene, given.certificates, `step-${number}`)
    })
  }
  if (scene.missing !== null)
    stage.note(`Not shown: secrets as files, and programs as tasks. That part of the demo needs ${scene.missing}.`)
  stage.close({ ok: true })
} catch (error) {
  process.exitCode = 1
  stage.close({ ok: false, reason: error instanceof Error ? error.message : 'unknown' })
  if (error instanceof Error && error.name !== 'CheckFailed') process.stderr.write(`${error.stack ?? ''}\n`)
} finally {
  await cluster.close()
}
