// The parts of the Node.js API that the client and its driver use.  Only Debian's build of nodejs includes
// @types/node, and the check must also work with other builds.
declare module "node:crypto" {
  function randomUUID(): string;
}
declare module "node:events" {
  function once(target: EventTarget, event: string, options: { signal: AbortSignal }): Promise<unknown[]>;
  function setMaxListeners(limit: number, target: EventTarget): void;
}
declare module "node:readline" {
  function createInterface(options: { input: unknown }): AsyncIterable<string>;
}
declare module "node:util" {
  function isDeepStrictEqual(a: unknown, b: unknown): boolean;
}
declare module "node:fs" {
  function readFileSync(path: string, encoding: "utf8"): string;
}
declare module "node:os" {
  function hostname(): string;
  function uptime(): number;
}
declare module "node:http" {
  interface IncomingMessage extends AsyncIterable<string> {
    statusCode?: number;
    headers: Record<string, string | string[] | undefined>;
    setEncoding(encoding: "utf8"): this;
  }
  interface ClientRequest {
    on(event: "error", listener: (error: Error) => void): this;
    end(data?: string): this;
  }
  interface RequestOptions {
    method?: string;
    headers?: Record<string, string | undefined>;
    signal?: AbortSignal;
    agent?: boolean;
    ca?: string;
  }
  function request(url: string, options: RequestOptions, callback: (response: IncomingMessage) => void): ClientRequest;
}
declare module "node:https" {
  export { request } from "node:http";
}
declare const Buffer: { from(text: string): { toString(encoding: "base64"): string } };
declare const process: {
  argv: string[];
  env: Record<string, string | undefined>;
  pid: number;
  stdin: { on(event: "end", listener: (value?: unknown) => void): { resume(): void }; destroy(): void };
  on(event: "SIGINT" | "SIGTERM", listener: () => void): void;
  emitWarning(warning: Error): void;
};
interface AbortSignal {
  throwIfAborted(): void;
}
declare module "node:path" {
  function resolve(path: string): string;
}
