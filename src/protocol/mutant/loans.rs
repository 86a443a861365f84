//! The bugs that can be planted in the loans of popped elements.

macro_rules! with_loan_bugs {
    ($($earlier:tt)*) => { with_redis_bugs! {
        $($earlier)*
        /// A pop leaves no loan, so its element is lost with the client's node.
        PopWithoutLoan,
        /// A loan is released although its reply has not reached the client.
        ReleaseUndelivered,
        /// A loan is released after a lapse of its node, in which its worker may have failed to note the job.
        ReleaseAfterLapse,
        /// A loan is released when its worker closes the connection, although another node has just failed.
        ReleaseExposed,
        /// A node does not renew the loan of a reply that is still on its way to the client.
        LetLoanLapse,
        /// A loan counts as overdue although it is renewed or replaced between the inspections.
        ReturnLiveLoan,
        /// Overdue loans are returned oldest first, which reverses their elements.
        ReturnOldestFirst,
        /// A flush leaves the database's loans, whose elements then come back.
        FlushPastLoans,
        /// A node stops without settling its loans.
        StopWithLoans,
        /// A node stops before its peers have heard its announcement of the stop.
        StopUnheard,
        /// A command that deletes or replaces a key leaves its loans, whose elements then come back.
        DeletePastLoans,
        /// A token comes back although its holder has pushed it back at another node.
        DoubleToken,
        /// A loan whose reply has arrived is kept for a second, although its client needs no such time.
        HoldEveryLoan,
        /// A loan is kept although its client has sent a further command.
        HoldPastCommand,
        /// A command is answered before the release of its client's last pop is replicated.
        AnswerBeforeRelease,
        /// A move between lists leaves no loan, so its element stays in the target although no client has it.
        MoveWithoutLoan,
        /// A client that does not read its replies gets any number of pops.
        LendWithoutBound,
        /// A connection that is killed is closed before its client has had the time to acknowledge a reply.
        KillBeforeAck,
    } };
}
