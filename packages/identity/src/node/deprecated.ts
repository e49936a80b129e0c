// `npm run generate` writes this file from parts.ts and index.ts.
import * as parts from './parts.ts'

export type { AlpnProtocol } from './parts.ts'
export type { BatchRequest } from './parts.ts'
export type { BatchResult } from './parts.ts'
export type { CaIdentityOptions } from './parts.ts'
export type { ClientIdentity } from './parts.ts'
export type { ClosableDispatcher } from './parts.ts'
export type { Connection } from './parts.ts'
export type { ConnectionRegistry } from './parts.ts'
export type { ConnectionRegistryOptions } from './parts.ts'
export type { Connector } from './parts.ts'
export type { ConnectorTarget } from './parts.ts'
export type { DecisionCache } from './parts.ts'
export type { DecisionCacheOptions } from './parts.ts'
export type { DialOptions } from './parts.ts'
export type { DialSettings } from './parts.ts'
export type { Dialer } from './parts.ts'
export type { DispatcherOptions } from './parts.ts'
export type { DrainOptions } from './parts.ts'
export type { DrainReport } from './parts.ts'
export type { EvictionFile } from './parts.ts'
export type { EvictionFileOptions } from './parts.ts'
export type { ExternalCaOptions } from './parts.ts'
export type { FileFacts } from './parts.ts'
export type { Files } from './parts.ts'
export type { GrpcCall } from './parts.ts'
export type { GrpcChannel } from './parts.ts'
export type { GrpcConnector } from './parts.ts'
export type { GrpcCredentials } from './parts.ts'
export type { GrpcInjector } from './parts.ts'
export type { GrpcModule } from './parts.ts'
export type { GrpcServer } from './parts.ts'
export type { GrpcServerModule } from './parts.ts'
export type { HeldDirectory } from './parts.ts'
export type { HotAgent } from './parts.ts'
export type { HotAgentOptions } from './parts.ts'
export type { HotConnectorOptions } from './parts.ts'
export type { HotDispatcher } from './parts.ts'
export type { HotGrpcOptions } from './parts.ts'
export type { HotHttp2 } from './parts.ts'
export type { HotHttp2Options } from './parts.ts'
export type { HotTls } from './parts.ts'
export type { HotTlsOptions } from './parts.ts'
export type { HttpsPostOptions } from './parts.ts'
export type { IdentityRequestOptions } from './parts.ts'
export type { IssuePool } from './parts.ts'
export type { IssuePoolOptions } from './parts.ts'
export type { JoiningIdentityOptions } from './parts.ts'
export type { KeyFile } from './parts.ts'
export type { KeyFileContent } from './parts.ts'
export type { KeyFileFacts } from './parts.ts'
export type { KeyFileOptions } from './parts.ts'
export type { LearnBridgesOptions } from './parts.ts'
export type { ListenAddress } from './parts.ts'
export type { ManagerServerName } from './parts.ts'
export type { ManagerTrust } from './parts.ts'
export type { NextKey } from './parts.ts'
export type { OpenFile } from './parts.ts'
export type { OperatorTrust } from './parts.ts'
export type { OwnedHotTls } from './parts.ts'
export type { PeerGate } from './parts.ts'
export type { PeerGateOptions } from './parts.ts'
export type { PeerTrust } from './parts.ts'
export type { PendingKey } from './parts.ts'
export type { PinSource } from './parts.ts'
export type { Pkcs11Options } from './parts.ts'
export type { Pkcs11Token } from './parts.ts'
export type { ReadFile } from './parts.ts'
export type { Renewer } from './parts.ts'
export type { RenewerOptions } from './parts.ts'
export type { RequestCertificate } from './parts.ts'
export type { SwappablePool } from './parts.ts'
export type { SwappableServer } from './parts.ts'
export type { TlsIdentity } from './parts.ts'
export type { TokenAesParameters } from './parts.ts'
export type { TokenChoice } from './parts.ts'
export type { TokenKeyChoice } from './parts.ts'
export type { TokenKeyFacts } from './parts.ts'
export type { TokenKeyHandle } from './parts.ts'
export type { TokenKeyKind } from './parts.ts'
export type { TokenSigner } from './parts.ts'
export type { TokenWrappingKey } from './parts.ts'
export type { UndiciAgents } from './parts.ts'
export type { UndiciModule } from './parts.ts'
export type { WebCryptoKey } from './parts.ts'
export type { X509Input } from './parts.ts'

/** @deprecated Import it from `leastwise/identity/node/parts`. */
export const CLEAR_WRAPPER_ID = 'clear'

/** @deprecated Import it from `leastwise/identity/node/parts`. */
export const DEFAULT_MAX_QUEUED = 16_384

/** @deprecated Import it from `leastwise/identity/node/parts`. */
export const MAX_COMPANIONS = 16

/** @deprecated Import it from `leastwise/identity/node/parts`. */
export const MAX_ISSUE_WORKERS = 64

/** @deprecated Import it from `leastwise/identity/node/parts`. */
export const MAX_KEY_FILE_BYTES = 1_048_576

/** @deprecated Import it from `leastwise/identity/node/parts`. */
export const MIN_HMAC_KEY_BYTES = 16

/** @deprecated Import it from `leastwise/identity/node/parts`. */
export const anonymousContextOptions: typeof parts.anonymousContextOptions = parts.anonymousContextOptions

/** @deprecated Import it from `leastwise/identity/node/parts`. */
export const clearWrapper: typeof parts.clearWrapper = parts.clearWrapper

/** @deprecated Import it from `leastwise/identity/node/parts`. */
export const clientContextOptions: typeof parts.clientContextOptions = parts.clientContextOptions

/** @deprecated Import it from `leastwise/identity/node/parts`. */
export const connectExternalCa: typeof parts.connectExternalCa = parts.connectExternalCa

/** @deprecated Import it from `leastwise/identity/node/parts`. */
export const contextSettingsOf: typeof parts.contextSettingsOf = parts.contextSettingsOf

/** @deprecated Import it from `leastwise/identity/node/parts`. */
export const createConnectionRegistry: typeof parts.createConnectionRegistry = parts.createConnectionRegistry

/** @deprecated Import it from `leastwise/identity/node/parts`. */
export const createDecisionCache: typeof parts.createDecisionCache = parts.createDecisionCache

/** @deprecated Import it from `leastwise/identity/node/parts`. */
export const createGrpcServer: typeof parts.createGrpcServer = parts.createGrpcServer

/** @deprecated Import it from `leastwise/identity/node/parts`. */
export const createIssuePool: typeof parts.createIssuePool = parts.createIssuePool

/** @deprecated Import it from `leastwise/identity/node/parts`. */
export const createPeerGate: typeof parts.createPeerGate = parts.createPeerGate

export {
  /** @deprecated Import it from `leastwise/identity/node/parts`. */
  createPendingKey,
} from './parts.ts'

/** @deprecated Import it from `leastwise/identity/node/parts`. */
export const createRenewer: typeof parts.createRenewer = parts.createRenewer

/** @deprecated Import it from `leastwise/identity/node/parts`. */
export const createUndiciAgents: typeof parts.createUndiciAgents = parts.createUndiciAgents

export {
  /** @deprecated Import it from `leastwise/identity/node/parts`. */
  dangerouslyExposeManagerToTheInternet,
} from './parts.ts'

/** @deprecated Import it from `leastwise/identity/node/parts`. */
export const guardAddress: typeof parts.guardAddress = parts.guardAddress

/** @deprecated Import it from `leastwise/identity/node/parts`. */
export const guardedListen: typeof parts.guardedListen = parts.guardedListen

/** @deprecated Import it from `leastwise/identity/node/parts`. */
export const hmacAuthenticator: typeof parts.hmacAuthenticator = parts.hmacAuthenticator

/** @deprecated Import it from `leastwise/identity/node/parts`. */
export const hotAgent: typeof parts.hotAgent = parts.hotAgent

/** @deprecated Import it from `leastwise/identity/node/parts`. */
export const hotConnector: typeof parts.hotConnector = parts.hotConnector

/** @deprecated Import it from `leastwise/identity/node/parts`. */
export const hotDispatcher: typeof parts.hotDispatcher = parts.hotDispatcher

/** @deprecated Import it from `leastwise/identity/node/parts`. */
export const hotGrpcChannel: typeof parts.hotGrpcChannel = parts.hotGrpcChannel

/** @deprecated Import it from `leastwise/identity/node/parts`. */
export const hotHttp2: typeof parts.hotHttp2 = parts.hotHttp2

/** @deprecated Import it from `leastwise/identity/node/parts`. */
export const hotTls: typeof parts.hotTls = parts.hotTls

/** @deprecated Import it from `leastwise/identity/node/parts`. */
export const httpsPost: typeof parts.httpsPost = parts.httpsPost

/** @deprecated Import it from `leastwise/identity/node/parts`. */
export const isExposedConnection: typeof parts.isExposedConnection = parts.isExposedConnection

/** @deprecated Import it from `leastwise/identity/node/parts`. */
export const learnBridges: typeof parts.learnBridges = parts.learnBridges

/** @deprecated Import it from `leastwise/identity/node/parts`. */
export const observePeer: typeof parts.observePeer = parts.observePeer

/** @deprecated Import it from `leastwise/identity/node/parts`. */
export const openEvictionFile: typeof parts.openEvictionFile = parts.openEvictionFile

/** @deprecated Import it from `leastwise/identity/node/parts`. */
export const openKeyFile: typeof parts.openKeyFile = parts.openKeyFile

/** @deprecated Import it from `leastwise/identity/node/parts`. */
export const openPkcs11: typeof parts.openPkcs11 = parts.openPkcs11

/** @deprecated Import it from `leastwise/identity/node/parts`. */
export const operatorOf: typeof parts.operatorOf = parts.operatorOf

/** @deprecated Import it from `leastwise/identity/node/parts`. */
export const operatorServerOptions: typeof parts.operatorServerOptions = parts.operatorServerOptions

/** @deprecated Import it from `leastwise/identity/node/parts`. */
export const patientConnect: typeof parts.patientConnect = parts.patientConnect

/** @deprecated Import it from `leastwise/identity/node/parts`. */
export const peerOf: typeof parts.peerOf = parts.peerOf

/** @deprecated Import it from `leastwise/identity/node/parts`. */
export const resetsApart: typeof parts.resetsApart = parts.resetsApart

/** @deprecated Import it from `leastwise/identity/node/parts`. */
export const secureContextOptions: typeof parts.secureContextOptions = parts.secureContextOptions

/** @deprecated Import it from `leastwise/identity/node/parts`. */
export const secureWithin: typeof parts.secureWithin = parts.secureWithin

/** @deprecated Import it from `leastwise/identity/node/parts`. */
export const serveGrpc: typeof parts.serveGrpc = parts.serveGrpc

/** @deprecated Import it from `leastwise/identity/node/parts`. */
export const serverContextOptions: typeof parts.serverContextOptions = parts.serverContextOptions

/** @deprecated Import it from `leastwise/identity/node/parts`. */
export const socketOfGrpcCall: typeof parts.socketOfGrpcCall = parts.socketOfGrpcCall

/** @deprecated Import it from `leastwise/identity/node/parts`. */
export const systemFiles: typeof parts.systemFiles = parts.systemFiles
