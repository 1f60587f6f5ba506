/**
 * Locates the first syntax error of invalid JSON. The messages of JSON.parse differ between versions of Node.js, often have no
 * position, and quote the input, which may be a secret.
 */
import { printParseErrorCode, visit } from 'jsonc-parser';

export interface JsonSyntaxError {
  /** Gives the position and the cause, and begins with "at line". */
  readonly message: string;
  readonly isComment: boolean;
}

/** The parser is recursive, so deeper input could overflow the stack. */
const MAX_DEPTH = 1000;

const CAUSES: Readonly<Record<string, string>> = {
  InvalidSymbol: 'unexpected text; use double quotes for names and strings, and lowercase for true, false and null',
  PropertyNameExpected: 'expected a name in double quotes',
  ValueExpected: 'expected a value',
  ColonExpected: 'expected a colon',
  CloseBraceExpected: 'expected a comma or }',
  CloseBracketExpected: 'expected a comma or ]',
  EndOfFileExpected: 'expected the end of the text',
  InvalidNumberFormat: 'invalid number',
  UnexpectedEndOfNumber: 'invalid number',
  UnexpectedEndOfString: 'this string has no closing quote on its line; write a line break as \\n',
  InvalidUnicode: 'this string has a \\u without four hexadecimal digits',
  InvalidEscapeCharacter: 'this string has an invalid escape sequence; write a backslash as \\\\',
  InvalidCharacter: 'this string contains a control character; escape it, as in \\t',
};

/** Stops the parser, which would otherwise continue after an error. */
class Found implements JsonSyntaxError {
  readonly message: string;
  readonly isComment: boolean;

  /** `rest` is the text from the position of the error. `line` and `column` count from 0. */
  constructor(cause: string, rest: string, line: number, column: number) {
    this.isComment = /^\/[/*]/.test(rest);
    let problem = rest === '' ? `${cause}, but the text ends` : cause;
    if (this.isComment) problem = 'JSON does not allow comments';
    else if (/^(NaN|-?Infinity)/.test(rest)) problem = 'JSON has no NaN or Infinity; use null or a string';
    this.message = `at line ${line + 1}, column ${column + 1}: ${problem}`;
  }
}

/** Returns null for valid JSON that is not nested too deeply. */
export function findJsonSyntaxError(text: string): JsonSyntaxError | null {
  const closers: string[] = [];
  const opening = (closer: string) => (offset: number, _length: number, line: number, column: number) => {
    closers.push(closer);
    if (closers.length > MAX_DEPTH)
      throw new Found(`JSON is nested more than ${MAX_DEPTH} levels deep`, text.slice(offset), line, column);
  };
  const onError = (code: number, offset: number, _length: number, line: number, column: number): never => {
    const name = printParseErrorCode(code);
    const cause = name === 'CommaExpected' ? `expected a comma or ${closers.at(-1)}` : CAUSES[name];
    throw new Found(cause, text.slice(offset), line, column);
  };
  const close = (): void => void closers.pop();
  try {
    visit(
      text,
      { onObjectBegin: opening('}'), onArrayBegin: opening(']'), onObjectEnd: close, onArrayEnd: close, onError },
      { disallowComments: true },
    );
    return null;
  } catch (error) {
    if (error instanceof Found) return error;
    throw error;
  }
}
