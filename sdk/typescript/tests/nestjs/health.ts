// health.ts
import { Controller, Get } from "@nestjs/common";
import { RaftsmanHealthIndicator } from "raftsman/nestjs";

@Controller()
export class HealthController {
  constructor(private readonly raftsman: RaftsmanHealthIndicator) {}

  @Get("readyz")
  ready() {
    return this.raftsman.isReady();
  }
}
