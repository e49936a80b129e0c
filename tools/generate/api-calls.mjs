// The main calls, by topic, in the order of docs/manager/api/README.md. Each needs an `@example` in its doc comment.
//
// - `name` alone is an exported function.
// - `[name, 'Type.member']` is a method. It gets a page under `name`.
export const MAIN_CALLS = {
  'Open a manager, an agent or a node': [
    'openManager',
    'openAgent',
    'openNode',
    'connectManager',
    ['manager.as', 'Manager.as'],
    'postgresLog',
  ],
  'Let machines join, and remove them': [
    ['manager.tokens.create', 'TokenMethods.create'],
    ['manager.joinRules.create', 'JoinRuleMethods.create'],
    ['manager.nodes.list', 'NodeMethods.list'],
    ['manager.nodes.label', 'NodeMethods.label'],
    ['manager.nodes.drain', 'NodeMethods.drain'],
    ['manager.nodes.evict', 'NodeMethods.evict'],
    ['agent.leave', 'Agent.leave'],
  ],
  'Authenticate requests': [
    ['manager.http.attach', 'ManagerHttp.attach'],
    ['http.fetch', 'NodeHttp.fetch'],
    ['http.peerOf', 'RequestVerifier.peerOf'],
    ['tls.serve', 'ServiceTls.serve'],
    ['agent.identity', 'Agent.identity'],
  ],
  'Store and read secrets': [
    ['manager.secrets.create', 'SecretMethods.create'],
    ['manager.secrets.import', 'SecretMethods.import'],
    ['manager.secrets.grant', 'SecretMethods.grant'],
    ['manager.secrets.update', 'SecretMethods.update'],
    ['manager.secrets.rotate', 'SecretMethods.rotate'],
    ['agent.secrets.get', 'NodeSecrets.get'],
    ['agent.secrets.env', 'AgentSecrets.env'],
    ['agent.secrets.watch', 'NodeSecrets.watch'],
  ],
  'Run work': [
    ['agent.run', 'Agent.run'],
    ['manager.tasks.create', 'TaskMethods.create'],
    ['manager.tasks.ended', 'TaskMethods.ended'],
    ['manager.services.apply', 'ServiceMethods.apply'],
  ],
  'Operate and test a cluster': [
    ['manager.status', 'HealthMethods.status'],
    ['manager.settings.update', 'SettingsMethods.update'],
    ['manager.root.rotate', 'RootMethods.rotate'],
    ['manager.backup', 'KeyMethods.backup'],
    'restoreManager',
    'createUnlockKey',
    'createTestbed',
  ],
  'Work without a cluster': ['openJournal', 'runWithSecrets', 'planService'],
}
