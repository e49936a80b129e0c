/** Each release that adds a case to {@link generationOf} counts this up. */
export const EVENT_GENERATION = 3
