import type {
  AnyOperation,
  ListPage,
  OperationDefinition,
  OperationHandlerInput,
  StreamedAnswer,
} from '@leastwise/contract'
import type { Caller } from './calls/caller-check.ts'

/** The implementation of one operation. The input is validated before the handler runs. */
export interface OperationHandler {
  readonly operation: AnyOperation
  readonly run: (input: never, caller: Caller) => unknown
  /**
   * Runs before the handler, in place of the default step that reads the log to its end. Set this field if the
   * operation must answer while the log is unreachable.
   */
  readonly catchUp?: (caller: Caller) => Promise<void>
}

/** The result type of a handler, for each form of operation. */
interface HandlerResultByForm<Answer> {
  readonly call: Answer | Promise<Answer>
  readonly read: Answer
  readonly list: Answer | ListPage<Answer extends readonly (infer Item)[] ? Item : never>
  readonly stream: StreamedAnswer<Answer> | Promise<StreamedAnswer<Answer>>
}

/**
 * Pairs an operation's definition with its implementation. The compiler checks the input and answer types against the
 * definition.
 */
export const defineHandler = <Input, Answer, Form extends AnyOperation['form']>(
  operation: OperationDefinition<Input, Answer> & { readonly form: Form },
  run: (
    input: OperationHandlerInput<NoInfer<Input>>,
    caller: Caller,
  ) => HandlerResultByForm<NoInfer<Answer>>[NoInfer<Form>],
): OperationHandler => ({ operation, run })

/** Lets an operation run on the state that this manager already has, without reading the log first. */
export const withoutReadingLogFirst = (handler: OperationHandler): OperationHandler => ({
  ...handler,
  catchUp: () => Promise.resolve(),
})
