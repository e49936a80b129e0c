// `npm run generate` writes this file from parts.ts and index.ts.
import * as parts from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.AlpnProtocol} from `leastwise/identity/node/parts`. */
  AlpnProtocol,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.BatchRequest} from `leastwise/identity/node/parts`. */
  BatchRequest,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.BatchResult} from `leastwise/identity/node/parts`. */
  BatchResult,
} from '../parts.ts'

/** @deprecated Import {@link parts.CLEAR_WRAPPER_ID} from `leastwise/identity/node/parts`. */
export const CLEAR_WRAPPER_ID = 'clear'

export type {
  /** @deprecated Import {@link parts.ClientIdentity} from `leastwise/identity/node/parts`. */
  ClientIdentity,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.ClosableDispatcher} from `leastwise/identity/node/parts`. */
  ClosableDispatcher,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.Connection} from `leastwise/identity/node/parts`. */
  Connection,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.ConnectionRegistry} from `leastwise/identity/node/parts`. */
  ConnectionRegistry,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.ConnectionRegistryOptions} from `leastwise/identity/node/parts`. */
  ConnectionRegistryOptions,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.Connector} from `leastwise/identity/node/parts`. */
  Connector,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.ConnectorTarget} from `leastwise/identity/node/parts`. */
  ConnectorTarget,
} from '../parts.ts'

/** @deprecated Import {@link parts.DEFAULT_MAX_QUEUED} from `leastwise/identity/node/parts`. */
export const DEFAULT_MAX_QUEUED = 16_384

export type {
  /** @deprecated Import {@link parts.DecisionCache} from `leastwise/identity/node/parts`. */
  DecisionCache,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.DecisionCacheOptions} from `leastwise/identity/node/parts`. */
  DecisionCacheOptions,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.DialOptions} from `leastwise/identity/node/parts`. */
  DialOptions,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.DialSettings} from `leastwise/identity/node/parts`. */
  DialSettings,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.Dialer} from `leastwise/identity/node/parts`. */
  Dialer,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.DispatcherOptions} from `leastwise/identity/node/parts`. */
  DispatcherOptions,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.DrainOptions} from `leastwise/identity/node/parts`. */
  DrainOptions,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.DrainReport} from `leastwise/identity/node/parts`. */
  DrainReport,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.EvictionFile} from `leastwise/identity/node/parts`. */
  EvictionFile,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.EvictionFileOptions} from `leastwise/identity/node/parts`. */
  EvictionFileOptions,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.ExternalCaOptions} from `leastwise/identity/node/parts`. */
  ExternalCaOptions,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.FileFacts} from `leastwise/identity/node/parts`. */
  FileFacts,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.Files} from `leastwise/identity/node/parts`. */
  Files,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.GrpcCall} from `leastwise/identity/node/parts`. */
  GrpcCall,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.GrpcChannel} from `leastwise/identity/node/parts`. */
  GrpcChannel,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.GrpcConnector} from `leastwise/identity/node/parts`. */
  GrpcConnector,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.GrpcCredentials} from `leastwise/identity/node/parts`. */
  GrpcCredentials,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.GrpcInjector} from `leastwise/identity/node/parts`. */
  GrpcInjector,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.GrpcModule} from `leastwise/identity/node/parts`. */
  GrpcModule,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.GrpcServer} from `leastwise/identity/node/parts`. */
  GrpcServer,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.GrpcServerModule} from `leastwise/identity/node/parts`. */
  GrpcServerModule,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.HeldDirectory} from `leastwise/identity/node/parts`. */
  HeldDirectory,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.HotAgent} from `leastwise/identity/node/parts`. */
  HotAgent,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.HotAgentOptions} from `leastwise/identity/node/parts`. */
  HotAgentOptions,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.HotConnectorOptions} from `leastwise/identity/node/parts`. */
  HotConnectorOptions,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.HotDispatcher} from `leastwise/identity/node/parts`. */
  HotDispatcher,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.HotGrpcOptions} from `leastwise/identity/node/parts`. */
  HotGrpcOptions,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.HotHttp2} from `leastwise/identity/node/parts`. */
  HotHttp2,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.HotHttp2Options} from `leastwise/identity/node/parts`. */
  HotHttp2Options,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.HotTls} from `leastwise/identity/node/parts`. */
  HotTls,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.HotTlsOptions} from `leastwise/identity/node/parts`. */
  HotTlsOptions,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.HttpsPostOptions} from `leastwise/identity/node/parts`. */
  HttpsPostOptions,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.IssuePool} from `leastwise/identity/node/parts`. */
  IssuePool,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.IssuePoolOptions} from `leastwise/identity/node/parts`. */
  IssuePoolOptions,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.KeyFile} from `leastwise/identity/node/parts`. */
  KeyFile,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.KeyFileContent} from `leastwise/identity/node/parts`. */
  KeyFileContent,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.KeyFileFacts} from `leastwise/identity/node/parts`. */
  KeyFileFacts,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.KeyFileOptions} from `leastwise/identity/node/parts`. */
  KeyFileOptions,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.LearnBridgesOptions} from `leastwise/identity/node/parts`. */
  LearnBridgesOptions,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.ListenAddress} from `leastwise/identity/node/parts`. */
  ListenAddress,
} from '../parts.ts'

/** @deprecated Import {@link parts.MAX_COMPANIONS} from `leastwise/identity/node/parts`. */
export const MAX_COMPANIONS = 16

/** @deprecated Import {@link parts.MAX_ISSUE_WORKERS} from `leastwise/identity/node/parts`. */
export const MAX_ISSUE_WORKERS = 64

/** @deprecated Import {@link parts.MAX_KEY_FILE_BYTES} from `leastwise/identity/node/parts`. */
export const MAX_KEY_FILE_BYTES = 1_048_576

/** @deprecated Import {@link parts.MIN_HMAC_KEY_BYTES} from `leastwise/identity/node/parts`. */
export const MIN_HMAC_KEY_BYTES = 16

export type {
  /** @deprecated Import {@link parts.ManagerServerName} from `leastwise/identity/node/parts`. */
  ManagerServerName,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.ManagerTrust} from `leastwise/identity/node/parts`. */
  ManagerTrust,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.NextKey} from `leastwise/identity/node/parts`. */
  NextKey,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.OpenFile} from `leastwise/identity/node/parts`. */
  OpenFile,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.OperatorTrust} from `leastwise/identity/node/parts`. */
  OperatorTrust,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.OwnedHotTls} from `leastwise/identity/node/parts`. */
  OwnedHotTls,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.PeerGate} from `leastwise/identity/node/parts`. */
  PeerGate,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.PeerGateOptions} from `leastwise/identity/node/parts`. */
  PeerGateOptions,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.PeerTrust} from `leastwise/identity/node/parts`. */
  PeerTrust,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.PendingKey} from `leastwise/identity/node/parts`. */
  PendingKey,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.PinSource} from `leastwise/identity/node/parts`. */
  PinSource,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.Pkcs11Options} from `leastwise/identity/node/parts`. */
  Pkcs11Options,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.Pkcs11Token} from `leastwise/identity/node/parts`. */
  Pkcs11Token,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.ReadFile} from `leastwise/identity/node/parts`. */
  ReadFile,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.Renewer} from `leastwise/identity/node/parts`. */
  Renewer,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.RenewerOptions} from `leastwise/identity/node/parts`. */
  RenewerOptions,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.RequestCertificate} from `leastwise/identity/node/parts`. */
  RequestCertificate,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.SwappablePool} from `leastwise/identity/node/parts`. */
  SwappablePool,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.SwappableServer} from `leastwise/identity/node/parts`. */
  SwappableServer,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.TlsIdentity} from `leastwise/identity/node/parts`. */
  TlsIdentity,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.TokenAesParameters} from `leastwise/identity/node/parts`. */
  TokenAesParameters,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.TokenChoice} from `leastwise/identity/node/parts`. */
  TokenChoice,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.TokenKeyChoice} from `leastwise/identity/node/parts`. */
  TokenKeyChoice,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.TokenKeyFacts} from `leastwise/identity/node/parts`. */
  TokenKeyFacts,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.TokenKeyHandle} from `leastwise/identity/node/parts`. */
  TokenKeyHandle,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.TokenKeyKind} from `leastwise/identity/node/parts`. */
  TokenKeyKind,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.TokenSigner} from `leastwise/identity/node/parts`. */
  TokenSigner,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.TokenWrappingKey} from `leastwise/identity/node/parts`. */
  TokenWrappingKey,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.UndiciAgents} from `leastwise/identity/node/parts`. */
  UndiciAgents,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.UndiciModule} from `leastwise/identity/node/parts`. */
  UndiciModule,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.WebCryptoKey} from `leastwise/identity/node/parts`. */
  WebCryptoKey,
} from '../parts.ts'

export type {
  /** @deprecated Import {@link parts.X509Input} from `leastwise/identity/node/parts`. */
  X509Input,
} from '../parts.ts'

/** @deprecated Import {@link parts.clearWrapper} from `leastwise/identity/node/parts`. */
export const clearWrapper: typeof parts.clearWrapper = parts.clearWrapper

/** @deprecated Import {@link parts.connectExternalCa} from `leastwise/identity/node/parts`. */
export const connectExternalCa: typeof parts.connectExternalCa = parts.connectExternalCa

/** @deprecated Import {@link parts.contextSettingsOf} from `leastwise/identity/node/parts`. */
export const contextSettingsOf: typeof parts.contextSettingsOf = parts.contextSettingsOf

/** @deprecated Import {@link parts.createConnectionRegistry} from `leastwise/identity/node/parts`. */
export const createConnectionRegistry: typeof parts.createConnectionRegistry = parts.createConnectionRegistry

/** @deprecated Import {@link parts.createDecisionCache} from `leastwise/identity/node/parts`. */
export const createDecisionCache: typeof parts.createDecisionCache = parts.createDecisionCache

/** @deprecated Import {@link parts.createGrpcServer} from `leastwise/identity/node/parts`. */
export const createGrpcServer: typeof parts.createGrpcServer = parts.createGrpcServer

/** @deprecated Import {@link parts.createIssuePool} from `leastwise/identity/node/parts`. */
export const createIssuePool: typeof parts.createIssuePool = parts.createIssuePool

/** @deprecated Import {@link parts.createPeerGate} from `leastwise/identity/node/parts`. */
export const createPeerGate: typeof parts.createPeerGate = parts.createPeerGate

export {
  /** @deprecated Import {@link parts.createPendingKey} from `leastwise/identity/node/parts`. */
  createPendingKey,
} from '../parts.ts'

/** @deprecated Import {@link parts.createRenewer} from `leastwise/identity/node/parts`. */
export const createRenewer: typeof parts.createRenewer = parts.createRenewer

/** @deprecated Import {@link parts.createUndiciAgents} from `leastwise/identity/node/parts`. */
export const createUndiciAgents: typeof parts.createUndiciAgents = parts.createUndiciAgents

export {
  /** @deprecated Import {@link parts.dangerouslyExposeManagerToTheInternet} from `leastwise/identity/node/parts`. */
  dangerouslyExposeManagerToTheInternet,
} from '../parts.ts'

/** @deprecated Import {@link parts.guardAddress} from `leastwise/identity/node/parts`. */
export const guardAddress: typeof parts.guardAddress = parts.guardAddress

/** @deprecated Import {@link parts.guardedListen} from `leastwise/identity/node/parts`. */
export const guardedListen: typeof parts.guardedListen = parts.guardedListen

/** @deprecated Import {@link parts.hmacAuthenticator} from `leastwise/identity/node/parts`. */
export const hmacAuthenticator: typeof parts.hmacAuthenticator = parts.hmacAuthenticator

/** @deprecated Import {@link parts.hotAgent} from `leastwise/identity/node/parts`. */
export const hotAgent: typeof parts.hotAgent = parts.hotAgent

/** @deprecated Import {@link parts.hotConnector} from `leastwise/identity/node/parts`. */
export const hotConnector: typeof parts.hotConnector = parts.hotConnector

/** @deprecated Import {@link parts.hotDispatcher} from `leastwise/identity/node/parts`. */
export const hotDispatcher: typeof parts.hotDispatcher = parts.hotDispatcher

/** @deprecated Import {@link parts.hotGrpcChannel} from `leastwise/identity/node/parts`. */
export const hotGrpcChannel: typeof parts.hotGrpcChannel = parts.hotGrpcChannel

/** @deprecated Import {@link parts.hotHttp2} from `leastwise/identity/node/parts`. */
export const hotHttp2: typeof parts.hotHttp2 = parts.hotHttp2

/** @deprecated Import {@link parts.hotTls} from `leastwise/identity/node/parts`. */
export const hotTls: typeof parts.hotTls = parts.hotTls

/** @deprecated Import {@link parts.httpsPost} from `leastwise/identity/node/parts`. */
export const httpsPost: typeof parts.httpsPost = parts.httpsPost

/** @deprecated Import {@link parts.isExposedConnection} from `leastwise/identity/node/parts`. */
export const isExposedConnection: typeof parts.isExposedConnection = parts.isExposedConnection

/** @deprecated Import {@link parts.learnBridges} from `leastwise/identity/node/parts`. */
export const learnBridges: typeof parts.learnBridges = parts.learnBridges

/** @deprecated Import {@link parts.observePeer} from `leastwise/identity/node/parts`. */
export const observePeer: typeof parts.observePeer = parts.observePeer

/** @deprecated Import {@link parts.openEvictionFile} from `leastwise/identity/node/parts`. */
export const openEvictionFile: typeof parts.openEvictionFile = parts.openEvictionFile

/** @deprecated Import {@link parts.openKeyFile} from `leastwise/identity/node/parts`. */
export const openKeyFile: typeof parts.openKeyFile = parts.openKeyFile

/** @deprecated Import {@link parts.openPkcs11} from `leastwise/identity/node/parts`. */
export const openPkcs11: typeof parts.openPkcs11 = parts.openPkcs11

/** @deprecated Import {@link parts.operatorOf} from `leastwise/identity/node/parts`. */
export const operatorOf: typeof parts.operatorOf = parts.operatorOf

/** @deprecated Import {@link parts.operatorServerOptions} from `leastwise/identity/node/parts`. */
export const operatorServerOptions: typeof parts.operatorServerOptions = parts.operatorServerOptions

/** @deprecated Import {@link parts.patientConnect} from `leastwise/identity/node/parts`. */
export const patientConnect: typeof parts.patientConnect = parts.patientConnect

/** @deprecated Import {@link parts.resetsApart} from `leastwise/identity/node/parts`. */
export const resetsApart: typeof parts.resetsApart = parts.resetsApart

/** @deprecated Import {@link parts.secureContextOptions} from `leastwise/identity/node/parts`. */
export const secureContextOptions: typeof parts.secureContextOptions = parts.secureContextOptions

/** @deprecated Import {@link parts.secureWithin} from `leastwise/identity/node/parts`. */
export const secureWithin: typeof parts.secureWithin = parts.secureWithin

/** @deprecated Import {@link parts.serveGrpc} from `leastwise/identity/node/parts`. */
export const serveGrpc: typeof parts.serveGrpc = parts.serveGrpc

/** @deprecated Import {@link parts.socketOfGrpcCall} from `leastwise/identity/node/parts`. */
export const socketOfGrpcCall: typeof parts.socketOfGrpcCall = parts.socketOfGrpcCall

/** @deprecated Import {@link parts.systemFiles} from `leastwise/identity/node/parts`. */
export const systemFiles: typeof parts.systemFiles = parts.systemFiles
