// Names the methods of the SDK as the manual calls them, such as `ca.evict`.

/** The variable that holds a type, where that is not the type's name. */
const VARIABLES = {
  DeciderJournal: 'journal',
  IdentityClients: 'identity',
  IdentityServer: 'server',
  JoinTokens: 'tokens',
  ManualClock: 'clock',
  OpenCa: 'ca',
  OpenIdentity: 'identity',
  OpenRaftStorage: 'storage',
  OpenSecrets: 'secrets',
  PlacedSecrets: 'placed',
  PublicationExchange: 'publisher',
  RaftStorage: 'storage',
  ReceivedTask: 'task',
  SealedLog: 'log',
  Sealer: 'publisher',
  StartingTask: 'task',
  ZoneClients: 'identity',
}

/** The blocks that have the type `BlockMethods`. */
const BLOCKS = ['ca', 'identity', 'secrets', 'tokens']

/** Returns the names before the dot of a type's methods. */
export function receiversOf(typeName) {
  if (typeName === 'BlockMethods') return BLOCKS
  return [VARIABLES[typeName] ?? typeName.replace(/^./, (first) => first.toLowerCase())]
}
