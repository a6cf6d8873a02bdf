export class RetryBudget {
    noteFirstAttempt(): void;
    noteSuccessfulRetry(): void;
    tryTake(): boolean;
    #private;
}
