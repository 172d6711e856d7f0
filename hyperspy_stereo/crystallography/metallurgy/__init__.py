"""What a paper says of a network: whole dislocations, their planes, junctions and slip systems."""
