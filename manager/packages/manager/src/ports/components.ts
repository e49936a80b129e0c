import type { Clock } from '@leastwise/base'
import type { AnnounceManagerEvent } from '@leastwise/contract'
import type { ClusterId } from '@leastwise/identity/certificate/names/node-identity.ts'
import type { ManagerKeys } from '../keys/manager-keys.ts'
import type { PresenceTracker } from '../state/nodes/presence-tracker.ts'
import type { ClusterStore } from '../state/store.ts'
import type { HealthConditionTracker } from './condition-tracker.ts'
import type { LogEngine } from './engine.ts'
import type { SecretEraser } from './eraser.ts'
import type { CertificateIssuing, ManagerIssuer } from './issuing.ts'
import type { ManagerIdentityUpdater } from './own-identity.ts'
import type { RootSigner } from './root-signer.ts'

/** The components of a running manager. Each component is created with the other components that it needs. */
export interface ManagerComponents extends Clock {
  readonly nodeId: string
  readonly clusterId: ClusterId
  readonly store: ClusterStore
  readonly engine: LogEngine
  readonly eraser: SecretEraser
  readonly conditions: HealthConditionTracker
  readonly keys: ManagerKeys
  /** This manager's own certificate. */
  readonly identity: ManagerIdentityUpdater
  readonly issuing: CertificateIssuing
  /** The intermediate CA of this manager; null if the manager issues only from the root. */
  readonly intermediate: ManagerIssuer | null
  /** The signer for a root key that is stored outside the log; null if there is no such signer. */
  readonly rootSigner: RootSigner | null
  readonly presence: PresenceTracker
  readonly announce: AnnounceManagerEvent
  /** Authorizes every open connection again, and returns how many connections were closed. */
  readonly recheck: () => number
}
