export type {
  AutolockAnswer,
  CaAnswer,
  NewTokenAnswer,
  NodeAnswer,
  RadiusStep,
  SecretAnswer,
  SecretExplained,
  SecretReader,
  TaskAnswer,
  TokenAnswer,
} from '../contract/answers.ts'
export { type Address, formatAddress, parseAddress } from '../system/address.ts'
export { formatDuration } from '../system/duration.ts'
export { callManager, type ListCall, listFromManager, type OperatorCall, RefusedError } from './client.ts'
export type { RemoteManager } from './remote-manager.ts'
