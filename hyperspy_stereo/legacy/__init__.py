"""What is kept only for programs written for earlier versions, or for comparison."""
