import type { Scene } from './scene.ts'
import { deliverValue, removeAgent } from './secret-values.ts'
import { failOver, joinManagers } from './several-managers.ts'
import type { Step } from './stage.ts'
import { found } from './step-1-found.ts'
import { join } from './step-2-join.ts'
import { refuse } from './step-3-refuse.ts'
import { deliver } from './step-4-deliver.ts'
import { renew } from './step-5-renew.ts'
import { contain } from './step-6-contain.ts'
import { lock } from './step-7-lock.ts'
import { remove } from './step-8-remove.ts'
import { scan } from './step-9-scan.ts'

interface DemoStep extends Omit<Step, 'number'> {
  readonly act: (scene: Scene) => Promise<void>
  /** What differs on a machine that cannot give secret files to programs. */
  readonly withoutFiles?: Pick<DemoStep, 'act' | 'happens'> | 'skip'
}

export const STEPS: readonly DemoStep[] = [
  {
    title: 'A manager bootstraps a cluster',
    happens: 'The manager makes a certificate authority (CA), and join tokens that contain its digest.',
    stops: 'This stops a man in the middle: no other CA fits a token.',
    act: found,
  },
  {
    title: 'Three workers join',
    happens: 'Each worker checks the CA against its token, and gets a certificate for a key of its own.',
    stops: 'This stops a malicious worker from posing as another one, as it could with a shared token.',
    act: join,
  },
  {
    title: 'Strangers are refused',
    happens: 'A false manager, a wrong token, a foreign certificate and a worker that wants more rights all fail.',
    stops: 'This stops a man in the middle, an attacker in your network, and a malicious worker.',
    act: refuse,
  },
  {
    title: 'A secret reaches one task',
    happens: 'One task on one worker gets a password, as a file in memory.',
    stops: 'This stops a malicious worker: a machine that does not run the task never gets the value.',
    act: deliver,
    withoutFiles: { happens: 'One function on one worker gets a password, as a value in memory.', act: deliverValue },
  },
  {
    title: 'All nodes renew their certificates',
    happens: 'Each node gets a certificate for a new key, and stays connected.',
    stops: 'This stops a thief of an old key: the managers refuse it once the node has used the new one.',
    act: renew,
  },
  {
    title: 'A manager is taken over',
    happens: 'Workers run only the work that operators have signed, and open a secret that the manager cannot read.',
    stops: 'This stops a malicious manager from starting its own commands there, and from reading that secret.',
    act: contain,
    withoutFiles: 'skip',
  },
  {
    title: 'A manager with autolock crashes',
    happens: 'The manager is killed while it writes, starts locked, and has each acknowledged write after the unlock.',
    stops: 'This stops a thief of its disk, who has no unlock key.',
    act: lock,
  },
  {
    title: 'A worker is evicted',
    happens: 'The worker loses its connections and wipes its secrets, and its work moves to another worker.',
    stops: 'This stops a malicious worker: managers and other nodes refuse its certificate from now on.',
    act: remove,
    withoutFiles: { happens: 'The worker loses its connections, and wipes its secrets.', act: removeAgent },
  },
  {
    title: 'No secret is on a disk',
    happens: 'All tasks end, and the demo searches the data directories for each secret, token and unlock key.',
    stops: "This stops a thief of a worker's disk or of the locked manager's disk, who finds none of them.",
    act: scan,
  },
]

const JOIN_MANAGERS: DemoStep = {
  title: 'Two more managers join',
  happens: 'The three managers share one encrypted log in etcd.',
  stops: 'This stops an attacker who can read etcd: only the managers have the key of the log.',
  act: joinManagers,
}

const FAIL_OVER: DemoStep = {
  title: 'The leading manager is killed',
  happens: 'Another manager takes over, a new secret still arrives, and the dead manager is removed.',
  stops: "This stops a thief of that manager's disk from reading what is written from now on.",
  act: failOver,
  withoutFiles: 'skip',
}

/** The steps with `--engine etcd`. */
export const STEPS_ON_ETCD: readonly DemoStep[] = [
  ...STEPS.slice(0, 1),
  JOIN_MANAGERS,
  ...STEPS.slice(1, -1),
  FAIL_OVER,
  ...STEPS.slice(-1),
]
