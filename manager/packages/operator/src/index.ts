export {
  callManager,
  type ListCall,
  listFromManager,
  RefusedError,
  retryWhileStarting,
  type StreamingCall,
  sendCall,
  streamFromManager,
} from './client.ts'
export { connectManager, createIdentityFile } from './connect.ts'
export { formatEvictionsPemBlock } from './known-evictions.ts'
export { createManagerMethods, type ManagerCalls, type ManagerMethods, type SecretCalls } from './manager-calls.ts'
export type { ConnectOptions, ManagerClient } from './manager-client.ts'
export { askForSealedNames, type PlainChange, refuseSealedNames } from './plain-value-guard.ts'
export type { RemoteManager } from './remote-manager.ts'
