// Reads the numbered commands in the output of a recovery, as an operator would copy them.

export type PrintedStep = { readonly command: string; readonly times: number }

/** `times`: on how many machines the command is to run. */
export function printedSteps(output: string): readonly PrintedStep[] {
  return [...output.matchAll(/^ +\d+\. (.+?) +# (?:on (\d+) new machine)?/gm)].map(
    ([, command, times = '1']) => ({ command, times: Number(times) }),
  )
}
