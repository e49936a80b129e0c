import type { EventReport } from './machine.ts'
import type { World } from './world.ts'

interface LoggedEvent {
  readonly event: string
  readonly nodeId?: string
  readonly secrets?: readonly { readonly name: string; readonly version: number }[]
}

/** A private key as PEM, as DER in base64, as a JWK, or as bytes. */
const KEY = /PRIVATE KEY|MIGHAgEA|"d":|"type":"Buffer"|\{"0":/

/** Returns the function that checks the laws on the `onEvent` of the blocks. It fills `duplicated`. */
export function createEventLaws(world: World, duplicated: Set<string>): (machine: string, report: EventReport) => void {
  const [confidential, loggedVersions, loggedValues] = [new Set<string>(), new Set<string>(), new Set<string>()]
  const log: string[] = []
  const checkClean = (json: string, texts: readonly string[]): void => {
    const isClean = !KEY.test(json) && !texts.some((text) => json.includes(text))
    world.check('clean-events', isClean, `an event has a value, a token or a key: ${json}`)
  }
  return (machine, report) => {
    if (report.kind === 'confidential') {
      const forms = (['utf8', 'base64', 'hex'] as const).map((encoding) => Buffer.from(report.text).toString(encoding))
      for (const form of forms) confidential.add(form)
      // The event of a new token comes before the token is known.
      for (const json of log) checkClean(json, forms)
    } else if (report.kind === 'block-event') {
      log.push(report.json)
      checkClean(report.json, [...confidential])
      const { event, nodeId = '', secrets = [] } = JSON.parse(report.json) as LoggedEvent
      if (event === 'identity-duplicated') duplicated.add(nodeId)
      if (event === 'secrets-sent')
        for (const { name, version } of secrets) loggedVersions.add(`${machine} ${nodeId} ${name} ${version}`)
    } else if (report.kind === 'value-sent') {
      const { nodeId, name, version, value } = report
      if (loggedVersions.has(`${machine} ${nodeId} ${name} ${version}`)) loggedValues.add(`${nodeId} ${value}`)
      else world.fail('logged-delivery', `${machine} sends a value to ${nodeId} before its secrets-sent`)
    } else
      world.check(
        'logged-delivery',
        loggedValues.has(`${report.nodeId} ${report.value}`),
        `${machine} holds a value without a secrets-sent`,
      )
  }
}
