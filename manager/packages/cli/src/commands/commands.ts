import type { OperatorCommand } from '../flags/command.ts'
import { backupCommands } from './backup-commands.ts'
import { clusterCommands } from './cluster-commands.ts'
import { eventCommands } from './event-commands.ts'
import { auditCommand } from './history/audit-command.ts'
import { receiptsCommand } from './history/receipt-commands.ts'
import { joinRuleCommands } from './nodes/join-rule-commands.ts'
import { nodeCommands } from './nodes/node-commands.ts'
import { recoveryCommands } from './nodes/recovery-commands.ts'
import { tokenCommands } from './nodes/token-commands.ts'
import { identityCommands } from './operator-commands.ts'
import { overviewCommand } from './overview-command.ts'
import { rootCommands } from './root-commands.ts'
import { reachCommands } from './secrets/reach-commands.ts'
import { rotateCommand } from './secrets/rotate-command.ts'
import { sealCommand } from './secrets/seal-command.ts'
import { secretCommands } from './secrets/secret-commands.ts'
import { identityGrantCommands } from './tasks/identity-commands.ts'
import { oidcCommands } from './tasks/oidc-commands.ts'
import { serviceCommands } from './tasks/service-commands.ts'
import { taskCommands } from './tasks/task-commands.ts'

/** The commands that an operator can send to a manager, in the order in which help lists them. */
export const OPERATOR_COMMANDS: readonly OperatorCommand[] = [
  overviewCommand,
  ...clusterCommands,
  ...eventCommands,
  auditCommand,
  ...backupCommands,
  ...tokenCommands,
  ...joinRuleCommands,
  ...nodeCommands,
  ...identityCommands,
  ...rootCommands,
  ...identityGrantCommands,
  ...oidcCommands,
  ...recoveryCommands,
  ...secretCommands,
  sealCommand,
  rotateCommand,
  receiptsCommand,
  ...reachCommands,
  ...taskCommands,
  ...serviceCommands,
]
