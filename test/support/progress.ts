/** A command prints its progress only if it takes more than two seconds, so a test cannot predict those lines. */
const PROGRESS_LINE = /^(\d+% (\(.* copied\)|of the \w+ \w+)|[\d,]+( of [\d,]+)? lines? done)$\n?/gm;

export const withoutProgress = (output: string): string => output.replace(PROGRESS_LINE, '');
